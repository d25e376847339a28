package router_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/services/router"
)

// The ordered route publishes 1,000 messages at a time, so only all its parts together exceed the history of long:1.
func TestARequestThatExceedsAHistoryGetsOneWarning(t *testing.T) {
	cfg := router.Default()
	cfg.Namespaces = nil
	for topics, size := range map[string]int{"room:*": 100, "long:*": 1200, "plain": 0} {
		n := namespace.Namespace{Topics: topics, Join: namespace.JoinOpen, Push: namespace.PushDeny}
		n.History.Size = size
		n.SetDefaults()
		cfg.Namespaces = append(cfg.Namespaces, n)
	}
	address, stop := serveConfig(t, cfg, rpc.Security{})
	defer stop()

	list := func(n int, topic, members string) string {
		message := fmt.Sprintf(`{"topic":%q,"event":"e"%s}`, topic, members)
		return strings.Repeat(message+",", n-1) + message
	}
	large := fmt.Sprintf(`,"payload":{"text":%q}`, strings.Repeat("x", 600<<10))
	forms := map[string]string{"/batch": `{"messages":[%s]}`, "/ordered": "[%s]"}

	for _, c := range []struct{ route, messages, exceeds string }{
		{"/batch", list(100, "room:1", "") + "," + list(100, "room:2", ""), ""},
		{"/batch", list(150, "room:1", ""), "history.size"},
		{"/batch", list(150, "room:1", `,"skip_history":true`), ""},
		{"/batch", list(150, "plain", ""), ""},
		{"/batch", list(2, "room:1", large), "history.bytes"},
		{"/ordered", list(1200, "long:1", ""), ""},
		{"/ordered", list(1201, "long:1", ""), "history.size"},
	} {
		body := strings.NewReader(fmt.Sprintf(forms[c.route], c.messages))
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+address+"/v1/publish"+c.route, body)
		req.Close = true
		resp, err := new(http.Transport).RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		text, _ := io.ReadAll(resp.Body)
		resp.Body.Close()

		warnings, want := strings.Count(string(text), "exceeds the history"), min(len(c.exceeds), 1)
		if resp.StatusCode != http.StatusOK || warnings != want || !strings.Contains(string(text), c.exceeds) {
			const problem = "%s with %.60s: got %s and %d warnings, want %d about %q"
			t.Errorf(problem, c.route, c.messages, resp.Status, warnings, want, c.exceeds)
		}
	}
}
