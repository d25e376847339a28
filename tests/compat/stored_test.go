//go:build e2e

package compat

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/redistest"
	"github.com/skein-mesh/skein/tests/wsclient"
)

const (
	openAPI     = "api_keys: []\n"
	openTopics  = "namespaces: [{topics: '*', join: open, push: relay}]\n"
	withHistory = openAPI + "namespaces: [{topics: '*', join: open, push: relay, history: {size: 1000, ttl: 1h}}]\n"
)

func TestStoredHistoriesOpenWhole(t *testing.T) {
	t.Parallel()
	released := lastRelease(t)
	config := withHistory + "history_store: " + redistest.Start(t).Address()
	old := startFleet(t, released, config)
	var cursors []string
	for n := range 5 {
		cursors = append(cursors, publishNumber(t, old, n))
	}
	old.stop(t)

	f := startFleet(t, current(t), config)
	if again := publishNumber(t, f, 4); again != cursors[4] {
		t.Errorf("a repeated key has the cursor %s, want %s", again, cursors[4])
	}
	cursors = append(cursors, publishNumber(t, f, 5))
	frames := exchange(t, connect(t, f, ""), fmt.Sprintf(`["1","1","room:1","phx_join",{"_skein":{"since":%q}}]`, cursors[0]), len(cursors))
	if !strings.Contains(frames[0], `"recovered":true`) {
		t.Errorf("reply %s", frames[0])
	}
	for n := 1; n < len(cursors); n++ {
		if want := fmt.Sprintf(`[null,%q,"room:1","count",{"n":%d}]`, cursors[n], n); frames[n] != want {
			t.Errorf("got %s, want %s", frames[n], want)
		}
	}
}

// sharedHistories is in the log and the output of doctor if another fleet uses the same keys.
const sharedHistories = "routers outside this fleet write to the same histories"

func TestFleetsWithTheSameHistoriesAreReported(t *testing.T) {
	t.Parallel()
	config := withHistory + "history_store: " + redistest.Start(t).Address()
	named := newServer(t, config, "--redis-fleet", "staging")
	unnamed := []*server{newServer(t, config), newServer(t, config)}
	for _, s := range []*server{named, unnamed[0], unnamed[1]} {
		s.Start(t)
	}
	reported := func(s *server) (logged, diagnosed bool) {
		doctor := exec.CommandContext(t.Context(), current(t)+"/skein", "doctor", "--router", s.grpc, "--for", "0s")
		out, err := doctor.CombinedOutput()
		return strings.Contains(s.Output.String(), sharedHistories), err != nil && strings.Contains(string(out), sharedHistories)
	}
	for _, s := range unnamed {
		process.Eventually(t, time.Minute, "the other fleet is reported", func() bool {
			logged, diagnosed := reported(s)
			return logged && diagnosed
		})
	}
	if logged, diagnosed := reported(named); logged || diagnosed {
		t.Errorf("a fleet with its own name: in the log %v, by doctor %v", logged, diagnosed)
	}
	unnamed[1].Stop(t)
	process.Eventually(t, time.Minute, "the report ends", func() bool {
		_, diagnosed := reported(unnamed[0])
		return !diagnosed
	})
}

// publishNumber publishes with the number as the key, and returns the cursor.
func publishNumber(t *testing.T, f *fleet, n int) string {
	t.Helper()
	var published struct{ Cursor string }
	process.Eventually(t, time.Minute, "the publish has a cursor", func() bool {
		_, body := call(t, http.MethodPost, f.http[0]+"/v1/publish",
			fmt.Sprintf(`{"topic":"room:1","event":"count","payload":{"n":%d},"idempotency_key":"%[1]d"}`, n))
		return json.Unmarshal([]byte(body), &published) == nil && published.Cursor != ""
	})
	return published.Cursor
}

func TestKeysOfTheReleaseWork(t *testing.T) {
	t.Parallel()
	released := lastRelease(t)
	skein, dir := released+"/skein", t.TempDir()
	run(t, skein, "keys", "gossip", "--out", dir+"/gossip.key")
	run(t, skein, "keys", "certs", "fleet", "--dir", dir, "--san", process.Host())
	var api struct{ Key, SHA256 string }
	if err := json.Unmarshal([]byte(run(t, skein, "keys", "api", "chat", "--scopes", "publish", "-o", "json")), &api); err != nil {
		t.Fatal(err)
	}
	var tokens []string
	files := map[string][]string{} // by their suffix
	for alg, suffix := range map[string]string{"HS256": "", "HS512": "", "RS256": ".pub", "PS256": ".pub", "ES256": ".pub", "EdDSA": ".pub"} {
		file := dir + "/" + alg
		run(t, skein, "keys", "token", "--alg", alg, "--out", file)
		files[suffix] = append(files[suffix], file+suffix)
		for _, signer := range []string{skein, current(t) + "/skein"} {
			tokens = append(tokens, run(t, signer, "token", "make", "--key", file, "--alg", alg, "--sub", "ada"))
		}
	}
	f := startFleet(t, current(t), fmt.Sprintf(`
gossip_key_file: %[1]s/gossip.key
tls_cert: %[1]s/fleet.crt
tls_key: %[1]s/fleet.key
tls_ca: %[1]s/ca.crt
api_keys: [{name: chat, sha256: %[2]q, scopes: [publish]}]
namespaces: []
connect: token
token_secrets: [%[3]s]
token_keys: [%[4]s]
`, dir, api.SHA256, strings.Join(files[""], ", "), strings.Join(files[".pub"], ", ")))
	for _, token := range tokens {
		connect(t, f, "&token="+token)
	}
	run(t, skein, "publish", "room:1", "message", "{}", "--router", f.grpc[0], "--tls-ca", dir+"/ca.crt", "--api-key", api.Key)
	run(t, current(t)+"/skein", "keys", "certs", "another", "--dir", dir)
}

func TestConfigurationsOfTheReleaseLoad(t *testing.T) {
	t.Parallel()
	released := lastRelease(t)
	for _, service := range []string{"edge", "router", "presence", "dev"} {
		text := run(t, released+"/skein", "config", "show", service)
		if service == "edge" { // the defaults leave this rule to the operator
			text += "\nnamespaces: []\n"
		}
		text = regexp.MustCompile(`(?m)^handler_min_calls:.*`).ReplaceAllString(text, "") // an upgrade step
		run(t, current(t)+"/skein", "config", "show", service, "--config", configFile(t, text))
	}
}

func connect(t *testing.T, f *fleet, query string) *wsclient.Conn {
	t.Helper()
	c, response, err := wsclient.Upgrade(t.Context(), f.clients[0], wsclient.Path+query, nil)
	if err != nil || c == nil {
		t.Fatalf("connect with %q: %v, %+v", query, err, response)
	}
	t.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	return c
}

// exchange sends a frame, and returns the next n frames.
func exchange(t *testing.T, c *wsclient.Conn, frame string, n int) []string {
	t.Helper()
	if err := c.Text(frame); err != nil {
		t.Fatal(err)
	}
	var frames []string
	for range n {
		_, data, err := c.Read()
		if err != nil {
			t.Fatalf("after %s and %q: %v", frame, frames, err)
		}
		frames = append(frames, string(data))
	}
	return frames
}
