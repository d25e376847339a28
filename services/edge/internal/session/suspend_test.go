package session_test

import (
	"testing"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
	"github.com/skein-mesh/skein/services/edge/internal/rights"
	"github.com/skein-mesh/skein/services/edge/internal/session"
)

func TestSuspendSilencesOnlyTheClientsThatItConcerns(t *testing.T) {
	for name, c := range map[string]struct {
		socketUser, channelUser string
		topic                   string
		event                   protocol.Suspend
		want                    bool
	}{
		"the user of a socket":          {socketUser: "ada", topic: "open:1", want: true},
		"the user of a channel":         {channelUser: "ada", topic: "room:1", want: true},
		"a guest":                       {topic: "room:1"},
		"a guest in a protected topic":  {topic: "room:1", event: protocol.Suspend{Admitted: true}, want: true},
		"a guest in an open topic":      {topic: "open:1", event: protocol.Suspend{Admitted: true}},
		"a guest, if all are concerned": {topic: "open:1", event: protocol.Suspend{Guests: true}, want: true},
	} {
		b := &backend{}
		m := newMeshOf(t, session.DefaultLimits(), session.Deps{Backend: b},
			namespace.Namespace{Topics: "open:*", Join: namespace.JoinOpen, Push: namespace.PushRelay},
			namespace.Namespace{Topics: "room:*", Join: namespace.JoinHandler, Push: namespace.PushRelay, Handler: "a"})
		a := m.clientOf(1, protocol.Hello{User: c.socketUser})
		a.text(`["1","1","` + c.topic + `","phx_join",{}]`)
		a.pump()
		m.confirm()
		if call, called := b.next(); called {
			call.join(protocol.JoinResponse{User: c.channelUser}, nil)
		}
		a.take()

		suspended := a.session.Suspend(c.event)
		m.shared.Hub.Deliver(channel.Broadcast{Topic: c.topic, Event: "m", Payload: []byte("{}")})
		a.text(`["1","2","` + c.topic + `","m",{}]`)
		a.pump()
		_, published := m.nextPublish()
		received := len(a.take()) > 0
		if suspended != c.want || received == c.want || published == c.want || a.closed != 0 {
			t.Errorf("%s: got suspended %t, received %t, published %t and the code %d, want suspended %t",
				name, suspended, received, published, a.closed, c.want)
		}
	}
}

func TestSuspendedClientOfSkeinChecksItsLogin(t *testing.T) {
	for want, expected := range map[wsframe.Code]*rights.Expectation{
		wsframe.CodeRestart: nil, wsframe.CodeGoingAway: {},
	} {
		m, _ := handled(t, session.DefaultLimits())
		a := m.clientOf(1, protocol.Hello{User: "ada", Expected: expected})
		a.session.Suspend(protocol.Suspend{})
		a.session.CloseSuspended("")
		if a.closed != want {
			t.Errorf("got the code %d, want %d", a.closed, want)
		}
	}
}
