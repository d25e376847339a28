//go:build e2e

package compose

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	developPage = "docs/test-your-app.md"
	pushSpan    = "skein.handler.v1.ChannelHandler/Push"
	say         = "go run ./examples/go-chat/say room:lobby hello"
)

// TestDevelopPage runs all blocks of the page, in one shell.
func TestDevelopPage(t *testing.T) {
	t.Parallel()
	m := startBuilder(t)
	m.importJaeger(t)
	m.createProject(t)

	began := time.Now()
	m.paste(t, block(t, developPage, "export COMPOSE_FILE"))
	m.paste(t, block(t, developPage, "docker compose cp"))
	m.serve(t, block(t, developPage, "CHAT_LISTEN"), "serving the chat")
	// The router may be waiting for its next attempt to connect to the handler.
	got := m.until(t, block(t, developPage, "export CHAT_TOKEN"))
	if want := block(t, developPage, "phx_join"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	m.awaitTrace(t, began, pushSpan, "go-chat", "skein-edge", "skein-router")
	m.awaitTrace(t, began, "announce", "go-chat", "skein-router")
	m.run(t, block(t, developPage, "curl"))
	onlyLoopback(t, m)

	m.run(t, "sed -i s/room:/order:/ config/skein.yaml")
	token := m.token(t, "secrets/tokens/token.keys")
	m.until(t, "CHAT_TOKEN="+token+` go run ./examples/go-chat/say order:1 spam 2>&1 | grep "banned word"`)

	out := m.run(t, "set +e\n"+block(t, developPage, "docker compose run")) // doctor exits with 1
	if !strings.Contains(out, "single-router") || strings.Contains(out, ". configuration") {
		t.Errorf("got %s, want only findings about the size of the fleet", out)
	}
	if left := m.run(t, "docker ps -aq"); left != "" {
		t.Errorf("got the containers %q, want none", left)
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
