//go:build e2e

package compose

import (
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	developPage    = "docs/develop.md"
	developCompose = "docker compose -f deploy/compose/develop/compose.yaml"
	pushSpan       = "skein.handler.v1.ChannelHandler/Push"
	say            = "go run ./examples/go-chat/say room:lobby hello"
)

// TestDevelopPage runs all blocks of the page. Only the images differ from those of a reader: they
// contain the programs of bin/.
func TestDevelopPage(t *testing.T) {
	t.Parallel()
	m := startMachine(t)
	m.env = append(m.env, "SKEIN_BINARIES=prebuilt")
	m.importJaeger(t)
	m.importBackend(t, "my-backend")
	m.removeContainers(t)

	began := time.Now()
	m.run(t, block(t, developPage, developCompose+" up"))
	m.serve(t, block(t, developPage, "CHAT_LISTEN"), "serving the chat")
	// The router may be waiting for its next attempt to connect to the handler.
	if got, want := m.until(t, block(t, developPage, "go run")), block(t, developPage, "phx_join"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	m.awaitTrace(t, began, pushSpan, "go-chat", "skein-edge", "skein-router")
	m.awaitTrace(t, began, "announce", "go-chat", "skein-router")

	for _, step := range []struct {
		name string
		run  func(*testing.T, *machine)
	}{
		{"all ports are on loopback", onlyLoopback},
		{"the handler is a web application", webHandler},
		{"the settings are outside the checkout", ownSettings},
		{"the backend is a container", backendContainer},
		{"doctor expects only more instances", checkAndStop},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.run(t, m) }) {
			break // later steps depend on this one
		}
	}
}

// awaitTrace waits until Jaeger has a new trace with an operation of the example backend, and with
// spans of all the services.
func (m *machine) awaitTrace(t *testing.T, since time.Time, operation string, services ...string) {
	t.Helper()
	query := fmt.Sprintf("curl -fsS 'http://127.0.0.1:16686/api/traces?service=go-chat&operation=%s&start=%d'",
		url.QueryEscape(operation), since.UnixMicro())
	eventually(t, 2*time.Minute, "Jaeger has the trace of "+operation, func() error {
		out, err := m.attempt(t.Context(), query)
		if err != nil {
			return err
		}
		var found struct {
			Data []struct {
				Processes map[string]struct{ ServiceName string }
			}
		}
		if err := json.Unmarshal([]byte(out), &found); err != nil {
			return err
		}
		for _, trace := range found.Data {
			missing := slices.Clone(services)
			for _, p := range trace.Processes {
				missing = slices.DeleteFunc(missing, func(service string) bool { return service == p.ServiceName })
			}
			if len(missing) == 0 {
				return nil
			}
		}
		return fmt.Errorf("got %+v, want a trace with %q", found.Data, services)
	})
}

func onlyLoopback(t *testing.T, m *machine) {
	m.run(t, block(t, developPage, "curl")+"curl -f http://127.0.0.1:5002/v1/presence/list -d '{\"topic\": \"room:a\"}'")
	m.run(t, `curl -f http://127.0.0.1:4318/v1/traces -H 'Content-Type: application/json' -d '{}'`)
	m.until(t, "curl -f "+dashboardPage)
	m.browse(t, "dashboard="+dashboardPage)
	var published []string
	for port := range strings.FieldsSeq(m.run(t, "docker ps --format '{{.Ports}}'")) {
		if host, _, found := strings.Cut(port, "->"); found {
			published = append(published, host)
		}
	}
	open := func(address string) bool { return !strings.HasPrefix(address, "127.0.0.1:") }
	if len(published) == 0 || slices.ContainsFunc(published, open) {
		t.Errorf("got the addresses %q, want only loopback", published)
	}
}

// webHandler listens on the address that the page recommends for Linux. It accepts every call with a signature.
func webHandler(t *testing.T, m *machine) {
	m.serve(t, `node -e 'require("http").createServer((request, response) => {
		response.writeHead(request.headers["webhook-signature"] ? 200 : 400, { "Content-Type": "application/json" });
		response.end(request.url.endsWith("/push") ? "{\"reply\": {\"status\": \"ok\"}}" : "{}");
	}).listen(8000, "172.17.0.1", () => console.log("listening"))'`, "listening")
	const secret = "export SKEIN_HANDLER_SECRET=whsec_$(head -c 32 /dev/urandom | base64)\n"
	m.run(t, secret+block(t, developPage, "SKEIN_HANDLER"))
	m.until(t, "go run ./examples/go-chat/say room:web spam") // go-chat would reject this word
}

func ownSettings(t *testing.T, m *machine) {
	const order = "go run ./examples/go-chat/say order:1 spam"
	m.run(t, "umask 022\n"+block(t, developPage, "cp -r"))
	m.run(t, `sed -i 's/room:/order:/' ../my-settings/fleet.yaml`)
	m.until(t, order+` 2>&1 | grep "banned word"`)
}

func backendContainer(t *testing.T, m *machine) {
	file := filepath.Join(m.home, "my-backend.yaml")
	if err := os.WriteFile(file, []byte(block(t, developPage, "services:")), 0o600); err != nil {
		t.Fatal(err)
	}
	m.run(t, block(t, developPage, developCompose+" -f"))
	m.until(t, say)
	began := time.Now()
	m.run(t, developCompose+" -f ../my-backend.yaml exec -T backend /go-chat announce room:lobby hello")
	m.awaitTrace(t, began, "announce", "go-chat", "skein-router")
	if got := m.run(t, "docker network inspect --format '{{.Internal}}' develop_default"); got != "false\n" {
		t.Errorf("the network is internal: got %q, want false", got)
	}
}

func checkAndStop(t *testing.T, m *machine) {
	out := m.run(t, "set +e\n"+block(t, developPage, developCompose+" run")) // doctor exits with 1
	for _, want := range []string{
		"single-router", "single-edge", "gossip-without-key", "checked 1 router, 1 presence instance and 1 edge",
	} {
		if !strings.Contains(out, want) || strings.Contains(out, "example-key") || strings.Contains(out, ". configuration") {
			t.Errorf("got %s, want %q and nothing about settings", out, want)
		}
	}
	if left := m.run(t, "docker ps -aq"); left != "" {
		t.Errorf("got the containers %q, want none", left)
	}
}
