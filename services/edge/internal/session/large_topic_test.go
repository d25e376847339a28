package session_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/queue"
	"github.com/skein-mesh/skein/services/edge/internal/session"
)

func TestRepliesAndKicksFollowABacklogWithoutWaitingForIt(t *testing.T) {
	for name, c := range map[string]struct {
		act  func(*client)
		want string
		then string // when the backlog continues
	}{
		"a relayed push":      {func(c *client) { c.text(`["1","2","large","say",{}]`) }, "last say phx_reply", ""},
		"a push to a handler": {func(c *client) { c.text(`["1","2","app","echo",{}]`) }, "last phx_reply", ""},
		"a kick":              {func(c *client) { c.session.Disconnect("", "large", "") }, "last phx_close", ""},
		"a disconnect":        {func(c *client) { c.session.Disconnect("", "", "") }, "last", ""},
		"a kick elsewhere":    {func(c *client) { c.session.Disconnect("", "app", "") }, "phx_close", "last"},
	} {
		testkit.Bubble(t, func(t *testing.T) {
			b := &backend{}
			m := newMeshOf(t, session.DefaultLimits(), session.Deps{Backend: b}, namespace.Namespace{Topics: "large"},
				namespace.Namespace{Topics: "app", Push: namespace.PushHandler, Handler: "app:1"})
			m.world = b.serve
			one := m.client(1)
			one.text(`["1","1","app","phx_join",{}]`)
			one.text(`["1","1","large","phx_join",{}]`)
			m.settle(one)
			resume := stallLargeTopic(m)
			one.take()

			m.hub.Deliver(channel.Broadcast{Topic: "large", Event: "last", Payload: []byte("{}")})
			c.act(one)
			m.settle(one)
			if got := eventsOf(one); got != c.want {
				t.Errorf("after %s, got %q, want %q", name, got, c.want)
			}

			resume()
			if got := eventsOf(one); got != c.then {
				t.Errorf("after %s, the backlog has delivered %q, want %q", name, got, c.then)
			}
		})
	}
}

// stallLargeTopic gives the topic "large" a backlog that continues after a call of resume.
func stallLargeTopic(m *mesh) (resume func()) {
	writable := make(chan struct{})
	m.hub.AwaitWriters = func() { <-writable }
	for i := range uint64(1100) {
		other := m.client(i + 2)
		other.text(`["1","1","large","phx_join",{}]`)
		m.settle(other)
	}

	payload := fmt.Appendf(nil, "%q", strings.Repeat("x", queue.ProgressStep))
	m.hub.Deliver(channel.Broadcast{Topic: "large", Event: "first", Payload: payload})
	synctest.Wait()
	return func() {
		close(writable)
		synctest.Wait()
	}
}

// eventsOf takes the frames of a client, and returns their events.
func eventsOf(c *client) string {
	var events []string
	for _, f := range c.take() {
		fields := strings.Split(string(f.Payload()), ",")
		events = append(events, strings.Trim(fields[3], `"`))
	}
	return strings.Join(events, " ")
}
