//go:build e2e

package e2e

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/apikey"
	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/traffic"
)

var rotationClients = flag.Int("clients", 40, "clients of skein verify in TestRulesAndSecretsChangeUnderTraffic")

// The test changes rules, and follows docs/rotate-secrets.md, while skein verify and some other
// clients exchange messages. The processes reload in two groups, with traffic in between.
func TestRulesAndSecretsChangeUnderTraffic(t *testing.T) {
	edges, members := []string{"edge-a", "edge-b"}, []string{"router-1", "router-2", "presence-1"}
	for name, order := range map[string][][]string{"edges first": {edges, members}, "routers first": {members, edges}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := startRotation(t, order)
			tr := traffic.Start(t, slices.Concat(r.flags("operator"), []string{
				"--resume", "--edge", "ws://" + r.edges[0].listen + ",wss://" + r.edges[1].listen, "--router", strings.Join(r.grpc(), ","),
				"--token-file", r.file("verify.token"), "--subscribers", strconv.Itoa(*rotationClients), "--topics", "4", "--rate", "20",
			})...)
			r.app.start(r)
			for i, step := range []func(){
				r.addNamespace, r.tightenRules, r.addHistory, r.moveHandler,
				r.rotateTokenKey, r.rotateHandlerSecret, r.rotateAPIKey, r.renewCertificates, r.replaceAuthority, r.rotateGossipKey,
			} {
				began := time.Now()
				step()
				r.app.await(t)
				t.Logf("step %d took %s", i+1, time.Since(began).Round(100*time.Millisecond))
			}
			r.expectFinding("")

			r.app.stop()
			result := tr.Finish(t)
			if !result.OK || result.Reconnects > 0 {
				t.Errorf("%s; %d reconnects", result.Summary, result.Reconnects)
			}
			if r.stalled() {
				t.Skip("the machine was so busy that a router counted as failed, so channels and publishes could fail, too")
			}
			ended := r.app.finish(t)
			if result.Missed > 0 || result.Reloads > 0 {
				t.Errorf("%d messages were missed, %d reloads", result.Missed, result.Reloads)
			}
			if result.Acknowledged < result.Published {
				t.Errorf("%d of %d messages were acknowledged: %v", result.Acknowledged, result.Published, result.Errors)
			}
			for _, s := range result.Subscribers {
				if len(s.Closed) > 0 {
					t.Fatalf("channels of client %d ended: %v", s.Client, s.Closed)
				}
			}
			if want := []string{`guest staff:1 phx_error {"reason":"not allowed by token"}`}; !slices.Equal(ended, want) {
				t.Errorf("these channels ended: %q, want %q", ended, want)
			}

			// The files that are left suffice for new processes and connections.
			r.routers[1].Restart(t)
			r.edges[1].Restart(t)
			r.open(r.edges[1], r.app.token("ada"), nil).join(t, "staff:1")
		})
	}
}

// rotation is a fleet with every secret, in a folder of the operator.
type rotation struct {
	*fleet

	t      *testing.T
	dir    string
	page   string
	order  [][]string // groups of processes, in the order of their changes
	config string
	app    *application
}

func startRotation(t *testing.T, order [][]string) *rotation {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(process.Root(), "docs", "rotate-secrets.md"))
	if err != nil {
		t.Fatal(err)
	}
	r := &rotation{t: t, dir: t.TempDir(), page: string(page), order: order}
	shell(t, r.dir, `
		skein keys token --out old.key
		tr -d '\n' < old.key > token.keys
		skein token make --key old.key --sub verify --ttl 2h > verify.token
		echo "whsec_$(openssl rand -base64 32)" > handler.secrets
		mkdir certs
		skein keys certs router-1 router-2 presence-1 edge-a edge-b operator --san skein.internal --for 1d --dir certs
		skein keys gossip --out gossip.key
		for id in router-1 router-2 presence-1 edge-a edge-b operator; do
			mkdir $id && cp certs/ca.crt gossip.key $id && cp certs/$id.crt $id/tls.crt && cp certs/$id.key $id/tls.key
		done`)
	key, sha := apikey.Make()
	r.app = newApplication(r, key)
	r.config = fmt.Sprintf(`
connect: token
token_secrets: %s
token_grace: 5m
join_rejection_delay: 0s
handler_secret_file: %s
high_cpu: 0
high_memory: 0
api_keys:
  - {name: chat, sha256: %q, scopes: [publish]}
handler_calls: 1024
namespaces:
  - {topics: "verify:*", join: open, push: relay, history: {size: 1000}}
  - {topics: "staff:*", join: open, push: relay}
  - {topics: "feed:*", join: token, push: relay}
  - {topics: "ask:*", join: handler, push: handler, handler: %q, timeout: 30s}
`, r.file("token.keys"), r.file("handler.secrets"), sha, r.app.handlers[0].URL)
	r.write("skein.yaml", r.config)
	r.fleet = plan{routers: 2, edges: 2, flags: r.flags}.start(t)
	return r
}

func (r *rotation) file(name ...string) string { return filepath.Join(r.dir, filepath.Join(name...)) }

func (r *rotation) read(name ...string) string {
	text, err := os.ReadFile(r.file(name...))
	if err != nil {
		r.t.Fatal(err)
	}
	return string(text)
}

func (r *rotation) write(name, text string) {
	if err := cmp.Or(os.WriteFile(r.file("next"), []byte(text), 0o600), os.Rename(r.file("next"), r.file(name))); err != nil {
		r.t.Fatal(err)
	}
}

func (r *rotation) flags(id string) []string {
	cert, key := r.file(id, "tls.crt"), r.file(id, "tls.key")
	flags := []string{"--tls-cert", cert, "--tls-key", key, "--tls-ca", r.file(id, "ca.crt"), "--tls-server-name", "skein.internal"}
	switch id {
	case "operator":
		return append(flags, "--timeout", "25s")
	case "edge-a":
	case "edge-b":
		flags = append(flags, "--public-tls-cert", cert, "--public-tls-key", key)
	default:
		flags = append(flags, "--gossip-key-file", r.file(id, "gossip.key"))
	}
	return append(flags, "--config", r.file("skein.yaml"))
}

// stalled reports whether a router did not run for so long that it lost its topics.
func (r *rotation) stalled() bool {
	routers := []*process.Process{r.routers[0].Process, r.routers[1].Process}
	return traffic.Suspended(routers) || slices.ContainsFunc(append(routers, r.presence.Process), func(p *process.Process) bool {
		return strings.Contains(p.Output.String(), "EventMemberFailed: router")
	})
}

// operate runs a command of skein as the operator. It must succeed, and may need several attempts
// only on a stalled machine.
func (r *rotation) operate(args ...string) (stdout string) {
	r.t.Helper()
	process.Eventually(r.t, 2*time.Minute, fmt.Sprintf("skein %q succeeds", args), func() bool {
		out, stderr, code := run(r.t, "skein", r.at(slices.Concat(args, r.flags("operator"))...)...)
		if stdout = out; code != 0 && !r.stalled() {
			r.t.Fatalf("skein %q exited with status %d:\n%s%s", args, code, out, stderr)
		}
		return code == 0
	})
	return stdout
}

// reload reloads one group of processes after the other.
func (r *rotation) reload() {
	r.t.Helper()
	for _, group := range r.order {
		r.operate(append([]string{"config", "reload"}, group...)...)
		r.app.await(r.t)
	}
}

func (r *rotation) edit(old, replacement string) {
	r.t.Helper()
	if !strings.Contains(r.config, old) {
		r.t.Fatalf("the configuration has no %q", old)
	}
	r.config = strings.Replace(r.config, old, replacement, 1)
	r.write("skein.yaml", r.config)
	r.reload()
}

// follow runs a block of the page.
func (r *rotation) follow(begin string) {
	r.t.Helper()
	commands, reloads := strings.CutSuffix(block(r.t, r.page, begin), "skein config reload\n")
	if shell(r.t, r.dir, commands); reloads {
		r.reload()
	}
}

// distribute runs a command for the folder $id of each process, and of the operator.
func (r *rotation) distribute(command string) {
	r.t.Helper()
	for _, group := range append(slices.Clone(r.order), []string{"operator"}) {
		shell(r.t, r.dir, fmt.Sprintf("for id in %s; do %s; done", strings.Join(group, " "), command))
		r.app.await(r.t)
		r.expectFinding("") // doctor opens new connections to all members, which check their files
	}
}

// expectFinding waits until skein doctor reports a problem of rules or secrets, or none for "".
func (r *rotation) expectFinding(want string) {
	r.t.Helper()
	var output string
	defer func() {
		if r.t.Failed() {
			r.t.Log(output)
		}
	}()
	process.Eventually(r.t, 2*time.Minute, fmt.Sprintf("doctor finds %q", want), func() bool {
		stdout, stderr, _ := run(r.t, "skein", r.at(append(r.flags("operator"), "doctor", "-o", "json", "--for", "0s")...)...)
		if output = stdout + stderr; stdout == "" {
			return false
		}
		var report struct{ Findings []struct{ Check string } }
		decode(r.t, stdout, &report)
		var got []string
		for _, f := range report.Findings {
			for _, word := range []string{"certificate-", "token-", "configuration-", "rules", "restart", "unreachable"} {
				if strings.Contains(f.Check, word) {
					got = append(got, f.Check)
				}
			}
		}
		return slices.Contains(got, want) || want == "" && len(got) == 0
	})
}

func (r *rotation) addNamespace() {
	joins := func() bool {
		return r.open(r.edges[0], r.app.token("ada"), nil).push("team:1", "phx_join", struct{}{}) == nil
	}
	if joins() {
		r.t.Fatal("team:1 has a namespace already")
	}
	r.edit("namespaces:\n", "namespaces:\n  - {topics: \"team:*\", join: token, push: relay}\n")
	if !joins() {
		r.t.Error("the new namespace cannot be joined")
	}
}

func (r *rotation) tightenRules() {
	r.edit(`"verify:*", join: open`, `"verify:*", join: token`)
	r.edit(`"staff:*", join: open`, `"staff:*", join: token`)
	contains(r.t, r.operate("conns", "--user", "guest"), "channel ended", "staff:1", "not allowed by token")
}

func (r *rotation) addHistory() {
	r.edit(`"feed:*", join: token`, `"feed:*", join: token, history: {size: 100}`)
	reply := ask(r.open(r.edges[0], r.app.token("ada"), nil), "feed:1", "phx_join", map[string]any{"_skein": map[string]any{"since": nil}})
	contains(r.t, reply, "ok ", `"cursor":"`)
}

func (r *rotation) moveHandler() {
	r.edit(r.app.handlers[0].URL, r.app.handlers[1].URL)
	r.app.handlers[0].Close() // every further push needs the new one
}

func (r *rotation) rotateTokenKey() {
	old := r.app.token("ada")
	r.follow("skein keys token --out new.key")
	r.app.signWith(r.read("new.key"))
	r.write("verify.token", r.app.token("verify"))
	r.expectTokens(http.StatusSwitchingProtocols, old, r.app.token("ada"))

	r.follow("cp new.key token.keys")
	r.expectTokens(http.StatusForbidden, old)
	r.expectTokens(http.StatusSwitchingProtocols, r.app.token("ada"))
	process.Eventually(r.t, 2*time.Minute, "all channels have a new token", func() bool {
		return r.app.renewed() && r.renewals() >= 4**rotationClients
	})

	// An accident changes nothing, and is reported until it is repaired.
	r.write("token.keys", "")
	r.expectFinding("token-key-file")
	r.expectTokens(http.StatusSwitchingProtocols, r.app.token("ada"))
	shell(r.t, r.dir, "cp new.key token.keys")
	r.expectFinding("")
}

func (r *rotation) expectTokens(want int, tokens ...string) {
	r.t.Helper()
	for _, e := range r.edges {
		for i, token := range tokens {
			if _, got := r.upgrade(e, token); got != want {
				r.t.Errorf("%s: status %d for token %d, want %d", e.ID, got, i+1, want)
			}
		}
	}
}

// renewals returns the number of tokens that the edges have replaced.
func (r *rotation) renewals() (sum int) {
	for _, e := range r.edges {
		response, err := http.Get("http://" + e.Admin + "/metrics")
		if err != nil {
			r.t.Fatal(err)
		}
		var text bytes.Buffer
		text.ReadFrom(response.Body)
		response.Body.Close()
		for line := range strings.Lines(text.String()) {
			if strings.Contains(line, `reason="token_refreshed"`) {
				n, _ := strconv.Atoi(strings.TrimSpace(line[strings.LastIndex(line, " "):]))
				sum += n
			}
		}
	}
	return sum
}

func (r *rotation) rotateHandlerSecret() {
	expect := func(want int32) {
		if got := r.app.signatures.Load(); got != want {
			r.t.Errorf("calls have %d signatures, want %d", got, want)
		}
	}
	r.follow(`echo "whsec_`)
	expect(2)
	r.app.secret.Store(new(strings.TrimSpace(r.read("new.secret"))))
	r.app.await(r.t)
	r.follow("cp new.secret handler.secrets")
	expect(1)
}

func (r *rotation) rotateAPIKey() {
	shell(r.t, r.dir, "exec > printed\n"+block(r.t, r.page, "skein keys api"))
	before, entry, _ := strings.Cut(r.read("printed"), "  api_keys:\n")
	_, rest, _ := strings.Cut(r.config, "api_keys:\n")
	oldEntry, _, _ := strings.Cut(rest, "\n")
	r.edit("api_keys:\n", "api_keys:\n"+strings.ReplaceAll("\n"+entry, "\n  ", "\n")[1:])
	old := r.app.key.Swap(new(strings.TrimSpace(strings.Split(before, "\n")[2])))
	r.app.await(r.t)
	r.edit(oldEntry+"\n", "")
	for i := range r.routers {
		if err := r.app.publish(i, *old, "feed:2", 0); status.Code(err) != codes.Unauthenticated {
			r.t.Errorf("a publish with the removed key: %v", err)
		}
	}
}

func (r *rotation) renewCertificates() {
	before := r.read("certs", "router-1.crt")
	r.follow("skein keys certs router-1")
	if r.read("certs", "router-1.crt") == before {
		r.t.Fatal("the certificate was not renewed")
	}
	r.distribute("cp certs/$id.crt $id/tls.crt && cp certs/$id.key $id/tls.key")
	r.expectCertificates("certs")
}

func (r *rotation) replaceAuthority() {
	const certificates = "cp new-certs/$id.crt $id/tls.crt && cp new-certs/$id.key $id/tls.key"
	r.follow("mkdir new-certs")

	// A step that is too early changes nothing, and is reported until it fits.
	shell(r.t, r.dir, "id=router-1; "+certificates)
	r.expectFinding("certificate-rejected")
	r.expectCertificates("certs")
	shell(r.t, r.dir, "cp certs/router-1.crt router-1/tls.crt && cp certs/router-1.key router-1/tls.key")

	r.distribute("cp both.crt $id/ca.crt")
	r.distribute(certificates)
	r.distribute("cp new-certs/ca.crt $id/ca.crt")
	r.expectCertificates("new-certs")
}

// expectCertificates checks that the servers use the certificates of a folder.
func (r *rotation) expectCertificates(folder string) {
	r.t.Helper()
	for id, address := range map[string]string{"router-1": r.routers[0].grpc, "router-2": r.routers[1].grpc, "presence-1": r.presence.grpc, "edge-b": r.edges[1].listen} {
		config := r.trust()
		config.NextProtos = []string{"h2", "http/1.1"}
		conn, err := tls.Dial("tcp", address, config)
		if err != nil {
			r.t.Fatalf("%s: %v", id, err)
		}
		if want, _ := pem.Decode([]byte(r.read(folder, id+".crt"))); !bytes.Equal(conn.ConnectionState().PeerCertificates[0].Raw, want.Bytes) {
			r.t.Errorf("%s does not use the certificate in %s", id, folder)
		}
		conn.Close()
	}
}

// trust returns the configuration of a client with the operator's current authorities.
func (r *rotation) trust() *tls.Config {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(r.read("operator", "ca.crt")))
	return &tls.Config{RootCAs: roots, ServerName: "skein.internal"}
}

func (r *rotation) rotateGossipKey() {
	r.operate(strings.Fields(block(r.t, r.page, "skein keys rotate"))[1:]...)
	if r.read("router-1", "gossip.key") == r.read("gossip.key") {
		r.t.Error("the gossip key has not changed")
	}
}
