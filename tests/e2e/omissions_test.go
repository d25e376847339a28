//go:build e2e

package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// forgetfulFile omits everything that can be omitted while a file still has namespaces.
const forgetfulFile = `
supabase: true
token_jwks: http://PROVIDER/keys
namespaces:
  - {topics: "price:*", join: open}
  - {topics: "room:*", push: deny}
  - {topics: "user:{sub}"}
`

func writeConfig(t *testing.T, file, text string) {
	t.Helper()
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestOneRunListsAllOmissions(t *testing.T) {
	t.Parallel()
	a, file := process.Addresses(t, 6), filepath.Join(t.TempDir(), "skein.yaml")
	writeConfig(t, file, strings.ReplaceAll(forgetfulFile, "PROVIDER", a[0]))
	config := "--config=" + file

	ofNamespaces := []string{`"price:*"`, `"room:*"`, `"user:{sub}"`, "push: deny", "push: relay", "join: open"}
	ofClients := []string{"realtime:", "connect: token", "connect: open", `token_audience: "*"`}
	ofBackends := []string{"api_keys: []"}
	ofEdge := []string{"--listen", a[1], "--admin", a[2], "--agent=", "--routers", a[3]}
	ofRouter := []string{"--grpc", a[3], "--admin", a[2], "--http", a[4]}

	for name, c := range map[string]struct{ command, flags, want []string }{
		"an edge": {[]string{"skein-edge"}, append(ofEdge, config), slices.Concat(ofNamespaces, ofClients)},
		"an edge without a file": {
			[]string{"skein-edge"}, ofEdge, []string{"user:{sub}", `topics: "*", join: open, push: relay`},
		},
		"a router": {
			[]string{"skein-router"}, append(ofRouter, config, "--gossip", a[5]),
			slices.Concat(ofNamespaces, ofBackends),
		},
		"one server": {
			[]string{"skein", "serve"}, append(ofRouter, config, "--listen", a[1], "--presence-grpc=", "--dashboard="),
			slices.Concat(ofNamespaces, ofClients, ofBackends),
		},
		"the development server": {
			[]string{"skein", "dev"}, append(ofRouter, config, "--listen", a[1], "--presence-grpc="),
			slices.Concat(ofNamespaces, ofClients),
		},
	} {
		t.Run(name, func(t *testing.T) {
			for _, check := range [][]string{nil, {"check"}} {
				_, stderr, code := run(t, c.command[0], slices.Concat(c.command[1:], check, c.flags)...)
				if code != 2 {
					t.Errorf("%q %q: status %d, want 2:\n%s", c.command, check, code, stderr)
				}
				contains(t, stderr, c.want...)
			}
		})
	}
}

const closedRules = `
api_keys: []
connect: open
token_secrets: KEYS
rejection_delay: 0s
namespaces:
  - {topics: "price:*", join: open, push: deny}
  - {topics: "room:*", join: token, push: deny}
`

// starter starts processes with a file. It returns their edge, and the flags with which skein finds them.
type starter func(t *testing.T, config string) (*edge, []string)

func startSmallFleet(t *testing.T, config string) (*edge, []string) {
	t.Helper()
	routerFlags := []string{config, "--http", process.Addresses(t, 1)[0]}
	f := plan{routers: 1, edges: 1, routerFlags: routerFlags, edgeFlags: []string{config}}.start(t)
	return f.edges[0], f.at()
}

func startOneServer(t *testing.T, config string) (*edge, []string) {
	t.Helper()
	a := process.Addresses(t, 5)
	server := newProcess(t, "serve", "skein", a[0], "serve", config, "--admin", a[0], "--listen", a[1],
		"--grpc", a[2], "--presence-grpc", a[3], "--http", a[4], "--dashboard=")
	server.Start(t)
	return &edge{Process: server, listen: a[1]}, []string{"--router", a[2], "--presence", a[3]}
}

func TestAReloadWithAnOmissionIsRefused(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]starter{"a fleet": startSmallFleet, "one server": startOneServer} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			keys, file := filepath.Join(t.TempDir(), "token.key"), filepath.Join(t.TempDir(), "skein.yaml")
			writeConfig(t, keys, strings.Repeat("own-", 10))
			complete := strings.ReplaceAll(closedRules, "KEYS", keys)
			writeConfig(t, file, complete)

			e, fleetFlags := start(t, "--config="+file)
			reload := func(text string) (stdout string, code int) {
				writeConfig(t, file, text)
				stdout, _, code = run(t, "skein", append([]string{"config", "reload", "--timeout=20s"}, fleetFlags...)...)
				return stdout, code
			}
			guest := connect(t, e, func(message) {})
			guest.join(t, "price:1")

			for omitted, option := range map[string]string{
				", push: deny": "push", ", join: token": "join", "connect: open": "connect", "api_keys: []": "api.keys",
			} {
				stdout, code := reload(strings.Replace(complete, omitted, "", 1))
				if code != 1 || !matchesAll(stdout, []string{"(?s)rejected.*" + option}) {
					t.Errorf("without %q: status %d, want 1 and the option:\n%s", omitted, code, stdout)
				}
				expectClosedRules(t, guest)
			}

			stdout, code := reload(strings.Replace(complete, "push: deny", "push: relay", 1))
			if code != 0 {
				t.Fatalf("a complete file: status %d:\n%s", code, stdout)
			}
			if err := guest.push("price:1", "price", struct{}{}); err != nil {
				t.Errorf("after a reload that opens the topic: %v", err)
			}
		})
	}
}

// expectClosedRules checks that a guest who has joined price:1 is still served by [closedRules].
func expectClosedRules(t *testing.T, guest *client) {
	t.Helper()
	err := guest.push("price:1", "price", struct{}{})
	if err == nil || !strings.Contains(err.Error(), "push not allowed") {
		t.Errorf("the push of a guest got %v", err)
	}

	err = guest.push("room:1", "phx_join", struct{}{})
	if err == nil || !strings.Contains(err.Error(), "token required") {
		t.Errorf("the join of a guest got %v", err)
	}
}
