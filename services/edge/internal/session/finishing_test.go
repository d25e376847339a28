package session_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
	"github.com/skein-mesh/skein/services/edge/internal/session"
)

func (c *client) echo(n int) {
	for i := range n {
		c.text(fmt.Sprintf(`["1","%d","room:lobby","echo",{}]`, i))
	}
}

// refs responds to all calls, and returns the refs of the pushes among them.
func (b *backend) refs() (refs []string) {
	for c, ok := b.next(); ok; c, ok = b.next() {
		if app(c); c.push != nil {
			refs = append(refs, c.ref)
		}
	}
	return refs
}

func TestReadMessagesOutliveTheSocket(t *testing.T) {
	all, first := []string{"0", "1", "2"}, []string{"0"}
	for name, c := range map[string]struct {
		before, after func(*client)
		want          []string
		reason        protocol.LeaveReason
	}{
		"close":            {want: all, reason: protocol.LeftClosed},
		"leave and close":  {before: func(a *client) { a.text(`["1","9","room:lobby","phx_leave",{}]`) }, want: all, reason: protocol.LeftByClient},
		"invalid message":  {before: func(a *client) { a.text(`nonsense`); a.echo(1) }, want: all, reason: protocol.LeftClosed},
		"ban":              {before: func(a *client) { a.session.Disconnect("ada", "", ""); a.echo(1) }, want: first, reason: protocol.LeftKicked},
		"ban after close":  {after: func(a *client) { a.session.Disconnect("ada", "", "") }, want: first, reason: protocol.LeftKicked},
		"kick after close": {after: func(a *client) { a.session.Disconnect("ada", "room:*", "") }, want: first, reason: protocol.LeftKicked},
		"another user":     {after: func(a *client) { a.session.Disconnect("bob", "", "") }, want: all, reason: protocol.LeftClosed},
	} {
		t.Run(name, func(t *testing.T) {
			m, b := handled(t, session.DefaultLimits())
			a := m.clientOf(1, protocol.Hello{User: "ada"})
			m.joinedRoom(t, a)
			a.echo(3)
			if a.pump(); c.before != nil {
				c.before(a)
			}
			a.pump()
			if a.hangUp(); c.after != nil {
				c.after(a)
			}
			if !slices.Equal(m.shared.Finishing(), []*session.Session{a.session}) || m.hub.Stats().Subscribers != 0 {
				t.Error("the session is not finishing")
			}
			if got := b.refs(); !slices.Equal(got, c.want) {
				t.Errorf("the handler received %v, want %v", got, c.want)
			}
			if got := b.ended(); !slices.Equal(got, []string{fmt.Sprint("room:lobby 1 ", c.reason)}) || len(m.shared.Finishing()) > 0 {
				t.Errorf("the handler received the ends %q", got)
			}
		})
	}
}

func TestPushesBehindAJoinOutliveTheSocket(t *testing.T) {
	m, b := handled(t, session.DefaultLimits())
	a := m.client(1)
	a.text(`["1","1","room:lobby","phx_join",{}]`)
	a.echo(2)
	a.pump()
	a.hangUp()
	if got := b.refs(); !slices.Equal(got, []string{"0", "1"}) || len(b.ended()) != 1 {
		t.Errorf("the handler received %v", got)
	}
}

func TestClosedSocketHasLimitedTime(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		m, b := handled(t, session.DefaultLimits())
		var logged string
		m.shared.Dropped = func(user string, n int, why error) { logged = fmt.Sprint(user, " ", n, " ", why) }
		a := m.clientOf(1, protocol.Hello{User: "ada"})
		m.joinedRoom(t, a)
		a.echo(5)
		a.pump()
		a.hangUp()
		pass(protocol.FinishTime - time.Second)
		b.serve()
		pass(time.Second)
		if got := b.refs(); !slices.Equal(got, []string{"1"}) || logged != "ada 3 timeout" || m.counts(t)["dropped"] != 3 || len(b.ended()) != 1 {
			t.Errorf("the handler received %v, and the log %q", got, logged)
		}
	})
}

func TestClosedSocketsShareLimitedMemory(t *testing.T) {
	m, b := handled(t, session.DefaultLimits())
	push := `["1","2","room:lobby","echo",{"a":"` + strings.Repeat("x", 10<<20) + `"}]`
	closeWithBacklog := func(id uint64) {
		a := m.client(id)
		a.text(`["1","1","room:lobby","phx_join",{}]`)
		a.text(push)
		a.pump()
		a.hangUp()
	}
	for id := range uint64(7) {
		closeWithBacklog(id + 1)
	}
	if got := len(b.refs()); got != 6 || m.counts(t)["dropped"] != 1 {
		t.Errorf("%d of 7 pushes were handled", got)
	}
	if closeWithBacklog(8); len(b.refs()) != 1 {
		t.Error("the memory was not released")
	}
}

func stillAdmitted() (string, bool) { return "", false }

func TestRequestReturnsTheFirstFailure(t *testing.T) {
	for event, want := range map[string]error{"echo": nil, "exit_shutdown": nil, "crash": channel.ErrCrashed, "slow": channel.ErrTimeout} {
		testkit.Bubble(t, func(t *testing.T) {
			b := &backend{}
			m := newMeshOf(t, session.DefaultLimits(), session.Deps{Backend: b}, namespace.Namespace{Topics: "*", Push: namespace.PushHandler, Handler: "app"})
			var messages []phx.Message
			for _, e := range []string{channel.EventJoin, event, channel.EventLeave} {
				messages = append(messages, phx.Message{JoinRef: `"1"`, Ref: `"1"`, Topic: `"t"`, Event: phx.Text(e), Payload: []byte("{}"), Object: true})
			}
			time.AfterFunc(time.Second, func() { b.refs() })
			err := m.shared.Request(t.Context(), 1, protocol.Hello{}, stillAdmitted, messages...)
			if _, subscribed := m.nextWant(); !errors.Is(err, want) || subscribed {
				t.Errorf("%s: got %v, want %v; subscribed: %v", event, err, want, subscribed)
			}
		})
	}
}

func TestDisconnectEndsARequest(t *testing.T) {
	for name, check := range map[string]func(m *mesh) (string, bool){
		"before the session": func(*mesh) (string, bool) { return "banned", true },
		"after the check": func(m *mesh) (string, bool) {
			for _, s := range m.shared.Directory.OfUser("ada") {
				s.Disconnect("ada", "", "banned")
			}
			return "", false
		},
		"during the join": func(m *mesh) (string, bool) {
			time.AfterFunc(time.Second, func() { m.shared.Finishing()[0].Disconnect("ada", "", "banned") })
			return "", false
		},
	} {
		testkit.Bubble(t, func(t *testing.T) {
			m, b := handled(t, session.DefaultLimits())
			join := phx.Message{JoinRef: `"1"`, Ref: `"1"`, Topic: `"room:lobby"`, Event: phx.Text(channel.EventJoin), Payload: []byte("{}"), Object: true}
			push := join
			push.Event = `"echo"`
			disconnected := func() (string, bool) { return check(m) }
			err := m.shared.Request(t.Context(), 1, protocol.Hello{User: "ada"}, disconnected, join, push)
			time.Sleep(time.Minute) // virtual time

			if joinCalled := len(b.asked) > 0; joinCalled != (name == "during the join") {
				t.Errorf("%s: the handler got %d calls", name, len(b.asked))
			}
			pushes, left := b.refs(), m.shared.Directory.OfUser("ada")
			if fmt.Sprint(err) != "banned" || len(pushes) > 0 || len(left) > 0 {
				t.Errorf("%s: got %v after the pushes %v, and %d sessions remain", name, err, pushes, len(left))
			}
		})
	}
}
