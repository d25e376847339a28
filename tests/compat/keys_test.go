//go:build e2e

package compat

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/redistest"
)

// TestKeysOfPushesSurviveAnUpgrade repeats pushes after each step of an upgrade. Afterwards, another
// message with their key arrives too.
func TestKeysOfPushesSurviveAnUpgrade(t *testing.T) {
	t.Parallel()
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/push" {
			fmt.Fprintf(w, `{"broadcasts":[{"event":{"name":"e","payload":{"at":%q}}}]}`, time.Now())
			return
		}
		fmt.Fprint(w, `{"user":"ada"}`)
	}))
	t.Cleanup(app.Close)
	last := lastRelease(t)
	for name, store := range map[string]string{"memory": "memory", "redis": redistest.Start(t).Address()} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := startFleet(t, last, fmt.Sprintf(`{history_store: %q, api_keys: [], connect: handler, connect_handler: %q, namespaces: [
  {topics: "relayed:*", history: {size: 9}, join: open, push: relay},
  {topics: "handled:*", history: {size: 9}, join: open, push: handler, handler: %[2]q}]}`, store, app.URL))
			for step, p := range f.processes {
				sendAtEachEdge(t, f, step, `{"a":1.0,"b":"\/"}`, 1)
				p.Replace(current(t))
				p.Restart(t)
				sendAtEachEdge(t, f, step, `{"b":"\/","a":1.0}`, 1)
			}
			for room := range rooms {
				sendAtEachEdge(t, f, 100+room, `{"a":1}`, 1)
				sendAtEachEdge(t, f, 100+room, `{"a":2}`, 2)
			}
		})
	}
}

// sendAtEachEdge pushes with the same key each time, and then counts the messages in the history.
func sendAtEachEdge(t *testing.T, f *fleet, room int, payload string, want int) {
	t.Helper()
	for _, topic := range []string{fmt.Sprint("relayed:", room), fmt.Sprint("handled:", room)} {
		for range f.clients {
			slices.Reverse(f.clients)
			c := connect(t, f, "")
			exchange(t, c, fmt.Sprintf(`["1","1",%q,"phx_join",{}]`, topic), 1)
			// The first frame is the broadcast or the reply. Both follow the append.
			if frame := exchange(t, c, fmt.Sprintf(`["1","2;key=k",%q,"e",%s]`, topic, payload), 1)[0]; strings.Contains(frame, "error") {
				t.Fatal(frame)
			}
			c.Close()
		}
		if _, history := call(t, http.MethodGet, f.http[0]+"/v1/history?topic="+topic, ""); strings.Count(history, `"event"`) != want {
			t.Errorf("after %s: %s, want %d messages", payload, history, want)
		}
	}
}
