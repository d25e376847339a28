//go:build e2e

package compat

import (
	"crypto/ed25519"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/traffic"
	"github.com/skein-mesh/skein/tests/wsclient"
)

// omittingFile is a configuration that the last release accepts, although it leaves rules out.
type omittingFile struct {
	text      string
	omissions []string // that check must print
	corrected func(printed string) string

	query   string   // with which clients connect
	topics  []string // that they keep open
	resumes bool     // the topics of skein verify have a history
}

func withoutRules(t *testing.T) omittingFile {
	t.Helper()
	jwks, token := startIdentityProvider(t)
	common := "supabase: true\ntoken_jwks: " + jwks + "\n"

	return omittingFile{
		text: common + `
strict: false
filter_params: [password, token, pin]
namespaces:
  - {topics: "verify:*", history: {size: 1000, ttl: 1h}}
  - {topics: "room:*", presence: {key: params.user_id}}
  - {topics: "news:*", push: deny}
  - {topics: "user:{sub}"}
`,
		omissions: []string{
			`namespace "verify:*": join`, `namespace "verify:*": push`, `namespace "room:*": join`,
			`namespace "room:*": push`, `namespace "news:*": join`, `namespace "user:{sub}": push`,
			"supabase: a namespace", "connect: the rule", "token-audience: the list", "api-keys: the list",
			"cannot be turned off",
		},
		corrected: func(string) string {
			return common + `
filter_params: [password, token, pin]
token_audience: "*"
connect: open
api_keys: []
namespaces:
  - {topics: "verify:*", join: open, push: relay, history: {size: 1000, ttl: 1h}}
  - {topics: "room:*", join: open, push: relay, presence: {key: params.user_id}}
  - {topics: "news:*", join: open, push: deny}
  - {topics: "user:{sub}", push: relay}
  - {topics: "realtime:*", join: open, push: relay}
`
		},
		query: "&user_id=ada&token=" + token, topics: []string{"room:1", "news:1", "user:ada"}, resumes: true,
	}
}

func withoutNamespaces(*testing.T) omittingFile {
	formerList := regexp.MustCompile("all topics, add `(namespaces: .*)`")

	return omittingFile{
		text:      "cluster: chat\n",
		omissions: []string{"namespaces: the list", "api-keys: the list"},
		corrected: func(printed string) string {
			return "cluster: chat\napi_keys: []\n" + formerList.FindStringSubmatch(printed)[1] + "\n"
		},
		query: "&user_id=ada", topics: []string{"room:1", "presence:1"},
	}
}

// TestFleetThatOmitsRulesUpgradesByTheSteps follows docs/upgrading.md under traffic, and then rolls back.
func TestFleetThatOmitsRulesUpgradesByTheSteps(t *testing.T) {
	t.Parallel()
	for name, create := range map[string]func(*testing.T) omittingFile{
		"without rules": withoutRules, "without namespaces": withoutNamespaces,
	} {
		t.Run(name, func(t *testing.T) { upgradeByTheSteps(t, create(t)) })
	}
}

func upgradeByTheSteps(t *testing.T, file omittingFile) {
	released, today := lastRelease(t), current(t)
	f := startFleet(t, released, file.text)
	tr := traffic.Start(t, fmt.Sprint("--resume=", file.resumes), "--rate", "100",
		"--edge", strings.Join(f.clients, ","), "--router", strings.Join(f.grpc, ","))
	var witnesses []*witness
	for _, edge := range f.clients {
		witnesses = append(witnesses, newWitness(t, edge, file))
	}

	printed, status := f.check(t)
	for _, omission := range file.omissions {
		if status != 2 || !strings.Contains(printed, omission) {
			t.Fatalf("check has exited with %d, want 2 and %q:\n%s", status, omission, printed)
		}
	}

	f.rewrite(t, file.corrected(printed))
	if printed, status := f.check(t); status != 0 {
		t.Fatalf("check rejects the corrected file:\n%s", printed)
	}

	t.Log(run(t, released+"/skein", "config", "reload", "--router", f.grpc[0]))

	firstEdge := len(f.processes) - len(f.clients)
	for _, programs := range []string{today, released} {
		for i, p := range f.processes {
			// An edge delays the closing of channels after a reload, so its witness stays until the last moment.
			if i >= firstEdge && programs == today {
				witnesses[i-firstEdge].expectOpenChannels(t, f)
			}

			p.Replace(programs)
			p.Restart(t)

			mixed := i < len(f.processes)-1
			f.awaitAgreement(t, today, mixed)
			f.awaitAgreement(t, released, mixed)
		}
	}

	result := tr.Finish(t)
	if !result.OK || result.Lost > 0 || result.Reconnects < 2*len(result.Subscribers) {
		t.Errorf("%s; %d clients have reconnected %d times", result.Summary, len(result.Subscribers), result.Reconnects)
	}
	if file.resumes {
		traffic.MissedNothing(t, result, f.processes...)
	}

	// Otherwise the doctors could have been silent because they cannot compare the releases.
	f.rewrite(t, strings.ReplaceAll(read(t, f.file), "push: relay", "push: deny"))
	f.processes[firstEdge].Replace(today)
	f.processes[firstEdge].Restart(t)
	for _, programs := range []string{today, released} {
		f.awaitDoctor(t, programs, "different rules", diagnosis.findsDifferences)
	}
}

// check validates the fleet's file with each of today's services. It returns their output, and the highest exit status.
func (f *fleet) check(t *testing.T) (printed string, status int) {
	t.Helper()
	for service, flags := range map[string][]string{"edge": nil, "router": {"--http", f.http[0]}, "presence": nil} {
		args := append([]string{"check", "--config", f.file}, flags...)
		cmd := exec.CommandContext(t.Context(), current(t)+"/skein-"+service, args...)
		out, err := cmd.CombinedOutput()
		if cmd.ProcessState == nil || !cmd.ProcessState.Exited() {
			t.Fatal(err)
		}

		printed += string(out)
		status = max(status, cmd.ProcessState.ExitCode())
	}
	return printed, status
}

func (f *fleet) rewrite(t *testing.T, config string) {
	t.Helper()
	if err := os.WriteFile(f.file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
}

// witness is a client that never rejoins, so that it shows each channel that its edge has closed.
type witness struct {
	*wsclient.Conn

	topics []string
}

func newWitness(t *testing.T, edge string, file omittingFile) *witness {
	t.Helper()
	w := &witness{connect(t, &fleet{clients: []string{edge}}, file.query), file.topics}
	for _, topic := range w.topics {
		exchange(t, w.Conn, fmt.Sprintf(`["1","1",%q,"phx_join",{}]`, topic), 0)
		w.await(t, fmt.Sprintf(`%q,"phx_reply"`, topic))
	}

	heartbeats := time.NewTicker(10 * time.Second)
	go func() {
		defer heartbeats.Stop()
		for t.Context().Err() == nil && w.Text(`[null,"2","phoenix","heartbeat",{}]`) == nil {
			select {
			case <-heartbeats.C:
			case <-t.Context().Done():
			}
		}
	}()
	return w
}

func (w *witness) expectOpenChannels(t *testing.T, f *fleet) {
	t.Helper()
	event := fmt.Sprintf("for-%p", w)
	for _, topic := range w.topics {
		run(t, current(t)+"/skein", "publish", "--router", f.grpc[0], topic, event, "{}")
		w.await(t, fmt.Sprintf("%q,%q", topic, event))
	}
	_ = w.Close()
}

// await reads up to a frame with a text, and fails if a channel has ended before it.
func (w *witness) await(t *testing.T, text string) {
	t.Helper()
	ends := regexp.MustCompile(`phx_error|phx_close|"status":"error"`)
	_ = w.SetWriteDeadline(time.Time{})
	_ = w.SetReadDeadline(time.Now().Add(process.Patience))

	for {
		_, frame, err := w.Read()
		if err != nil || ends.Match(frame) {
			t.Fatalf("got %s, %v, want a frame with %s", frame, err, text)
		}
		if strings.Contains(string(frame), text) {
			return
		}
	}
}

// startIdentityProvider serves a JWKS. It returns its URL, and a token of the user ada.
func startIdentityProvider(t *testing.T) (url, token string) {
	t.Helper()
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}

	encode := base64.RawURLEncoding.EncodeToString
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"keys":[{"kty":"OKP","crv":"Ed25519","alg":"EdDSA","kid":"1","x":%q}]}`, encode(public))
	}))
	t.Cleanup(provider.Close)

	signed := encode([]byte(`{"alg":"EdDSA","kid":"1"}`)) + "." + encode([]byte(`{"sub":"ada","aud":"chat"}`))
	return provider.URL, signed + "." + encode(ed25519.Sign(private, []byte(signed)))
}
