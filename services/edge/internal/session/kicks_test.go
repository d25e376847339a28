package session_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
	"github.com/skein-mesh/skein/services/edge/internal/session"
)

const keptKicks = 16_384

// awaitingHandler returns a guest whose join has reached the handler.
func awaitingHandler(m *mesh, b *backend, id uint64) (*client, call) {
	c := m.client(id)
	c.text(`["1","1","room:lobby","phx_join",{}]`)
	c.pump()
	m.confirm()
	join, _ := b.next()
	return c, join
}

func TestJoinAppliesOnlyTheKicksOfItsUserSinceItsStart(t *testing.T) {
	others := func(m *mesh, kicks int) {
		for i := range kicks {
			m.disconnect(fmt.Sprint("user", i%1000), "")
		}
	}

	for name, c := range map[string]struct {
		meanwhile func(m *mesh)
		want      string
	}{
		"other users":      {func(m *mesh) { others(m, keptKicks) }, "joined"},
		"another topic":    {func(m *mesh) { m.disconnect("ada", "room:other") }, "joined"},
		"another socket":   {func(m *mesh) { m.shared.Directory.KeepKick("ada", "", "", 2) }, "joined"},
		"this socket":      {func(m *mesh) { m.shared.Directory.KeepKick("ada", "", "", 1) }, "banned"},
		"not the latest":   {func(m *mesh) { m.disconnect("ada", ""); m.disconnect("ada", "room:other") }, "banned"},
		"the oldest kept":  {func(m *mesh) { m.disconnect("ada", ""); others(m, keptKicks-1) }, "banned"},
		"unknown kicks":    {func(m *mesh) { m.shared.Directory.MissedKicks() }, "unavailable"},
		"a forgotten kick": {func(m *mesh) { m.disconnect("ada", ""); others(m, keptKicks) }, "unavailable"},
	} {
		m, b := handled(t, session.DefaultLimits())
		m.disconnect("ada", "")
		a, join := awaitingHandler(m, b, 1)
		c.meanwhile(m)
		join.join(protocol.JoinResponse{User: "ada"}, nil)

		got := strings.Join(a.texts(), "")
		switch {
		case a.session.Has("ada", "room:lobby"):
			got = "joined"
		case a.closed == wsframe.CodeGoingAway && got == "":
			got = "banned"
		case got == refusal("1", "1", "room:lobby", "unavailable"):
			got = "unavailable"
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %s", name, got, c.want)
		}
	}
}

func TestRenewalOnAnotherChannelHidesNoKickFromAJoin(t *testing.T) {
	b := &backend{}
	m := newMeshOf(t, session.DefaultLimits(), session.Deps{Backend: b, Tokens: tokens{}},
		namespace.Namespace{Topics: "open:*", Join: namespace.JoinOpen, Sender: "from"},
		namespace.Namespace{Topics: "room:*", Join: namespace.JoinHandler, Handler: "app"})
	a := m.client(1)
	for _, frame := range []string{`["1","1","open:1","phx_join",{}]`, `["2","2","room:1","phx_join",{"token":"{}"}]`} {
		a.text(frame)
		a.pump()
		m.confirm()
	}
	join, _ := b.next()

	m.disconnect("ada", "room:1")
	a.text(`["1","3","open:1","skein:token",{"token":"{'sub':'ada'}"}]`)
	a.pump()
	if !a.session.Has("ada", "open:1") {
		t.Fatalf("the renewal has not named the user: %q", a.texts())
	}

	join.join(protocol.JoinResponse{User: "ada"}, nil)
	if a.session.Has("ada", "room:1") {
		t.Errorf("the client has escaped the kick: %q", a.texts())
	}
}

// interruptedConn calls a function whenever the session reads its id, which it does in the middle of its steps.
type interruptedConn struct {
	bare

	interrupt func()
}

func (c *interruptedConn) ID() uint64 {
	c.interrupt()
	return c.id
}

func TestBanDuringTheStepThatNamesTheUserIsNotLost(t *testing.T) {
	for instant := 1; ; instant++ {
		m, b := handled(t, session.DefaultLimits())
		conn := &interruptedConn{bare{id: 1}, func() {}}
		s := session.New(conn, m.shared, protocol.Hello{})
		s.Message(wsframe.Text, []byte(`["1","1","room:lobby","phx_join",{}]`))
		m.confirm()

		var found []*session.Session
		reads := 0
		conn.interrupt = func() {
			reads++
			if reads == instant {
				m.keepKick("ada", "")
				found = m.concerned("ada", "")
			}
		}
		join, _ := b.next()
		join.join(protocol.JoinResponse{User: "ada"}, nil)
		if reads < instant {
			return
		}

		if s.Has("ada", "room:lobby") && !slices.Contains(found, s) {
			t.Errorf("the client has escaped a ban at instant %d", instant)
		}
	}
}

func TestBanVisitsNoPendingJoinOfOthers(t *testing.T) {
	m := newMeshOf(t, session.DefaultLimits(), session.Deps{Backend: &backend{}, Tokens: &banWorld{}},
		namespace.Namespace{Topics: "token:*", Join: namespace.JoinToken},
		namespace.Namespace{Topics: "room:*", Join: namespace.JoinHandler, Handler: "app"})

	visits := 0
	for id := range uint64(100) {
		conn := &interruptedConn{bare{id: id + 1}, func() { visits++ }}
		s := session.New(conn, m.shared, protocol.Hello{})
		s.Message(wsframe.Text, []byte(`["1","1","token:1","phx_join",{"token":"{}"}]`))
		s.Message(wsframe.Text, []byte(`["1","1","room:1","phx_join",{}]`))
		m.confirm()
		if s.NoPending() {
			t.Fatal("the joins do not wait")
		}
	}

	visits = 0
	m.disconnect("ada", "")
	m.disconnect("ada", "room:1")
	if visits > 0 {
		t.Errorf("two calls have made %d visits to sessions of other users", visits)
	}
}
