//go:build e2e

package compat

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/wsclient"
)

// The fleet has a router and an edge of each version, and each router bans a user at each edge.
func TestBansHoldBesideTheRelease(t *testing.T) {
	t.Parallel()
	app := &slowJoins{arrived: make(chan struct{}, 1), proceed: make(chan struct{}, 1)}
	server := httptest.NewServer(app)
	t.Cleanup(server.Close)

	f := startFleet(t, lastRelease(t), openAPI+fmt.Sprintf(
		"namespaces: [{topics: '*', join: handler, push: relay, handler: %q}]", server.URL))
	for _, p := range []*process.Process{f.processes[0], f.processes[3]} {
		p.Replace(current(t))
		p.Restart(t)
	}

	for _, edge := range []string{"new", "old"} {
		for i, router := range []string{"new", "old"} {
			t.Run(router+" router and "+edge+" edge", func(t *testing.T) { checkBans(t, f, f.http[i], app) })
		}
		slices.Reverse(f.clients)
	}
}

// slowJoins is a handler that gives each join the user ada, when the test lets it.
type slowJoins struct{ arrived, proceed chan struct{} }

func (app *slowJoins) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path != "/join" {
		fmt.Fprint(w, `{}`)
		return
	}

	app.arrived <- struct{}{}
	select {
	case <-app.proceed:
		fmt.Fprint(w, `{"user":"ada"}`)
	case <-r.Context().Done():
	}
}

// checkBans ends a channel and a socket, each after its join and during it.
func checkBans(t *testing.T, f *fleet, api string, app *slowJoins) {
	beginJoin := func() *wsclient.Conn {
		c := connect(t, f, "")
		exchange(t, c, `["1","1","room:1","phx_join",{}]`, 0)
		process.Eventually(t, process.Patience, "the handler has the join", func() bool { return len(app.arrived) > 0 })
		<-app.arrived
		return c
	}

	// A backend repeats these calls after a 503, which a router returns until each edge has attached to it.
	ban := func(path, body string) {
		process.Eventually(t, process.Patience, path+" succeeds", func() bool {
			status, _ := call(t, http.MethodPost, api+path, body)
			return status == http.StatusOK
		})
	}

	for _, pending := range []bool{false, true} {
		join := func(path, body string) *wsclient.Conn {
			c := beginJoin()
			if pending {
				ban(path, body)
				app.proceed <- struct{}{}
				return c
			}

			app.proceed <- struct{}{}
			expectFrame(t, c, `"status":"ok"`)
			ban(path, body)
			return c
		}

		for _, topic := range []string{"room:1", "room:*"} {
			removed := join("/v1/channels/close", `{"user":"ada","topic":"`+topic+`"}`)
			if pending {
				expectFrame(t, removed, `"status":"ok"`)
			}
			expectFrame(t, removed, "phx_close")
		}

		banned := join("/v1/disconnect", `{"user":"ada"}`)
		if code, err := banned.Ending(process.Patience); code != 1001 {
			t.Errorf("the socket has ended with %d and %v, want 1001; its join was pending: %t", code, err, pending)
		}
	}
}

func expectFrame(t *testing.T, c *wsclient.Conn, part string) {
	t.Helper()
	_, frame, err := c.Read()
	if !strings.Contains(string(frame), part) {
		t.Fatalf("got %s and %v, want a frame with %s", frame, err, part)
	}
}
