package session_test

import (
	"strings"
	"testing"

	"github.com/skein-mesh/skein/pkg/namespace"
)

const (
	device     = `{"sub":"van","topics":[],"push":["t"]}`
	dispatcher = `{"sub":"van","topics":["t"]}`
)

func fleetOfDevices() namespace.Namespace {
	return namespace.Namespace{Join: namespace.JoinToken, PushOnlyClients: true, Presence: namespace.Presence{Key: "claims.sub"}}
}

func TestPushOnlyClientIsListedAndReceivesNothing(t *testing.T) {
	r := newRuled(t, fleetOfDevices())
	van, desk := r.connect(device), r.connect(`{"sub":"desk"}`)
	r.expect(van, "t", "phx_join", `{}`, "")
	r.expect(desk, "t", "phx_join", `{}`, "")
	r.people.told(t, `enter t 1000 van {}`, `enter t 1000 desk {}`)
	r.people.state()
	r.expect(desk, "t", "route", `{}`, "")
	van.got(t)
	if got := r.ask(van, "t", "position", `{"x":1}`); got != ok("1", "1", "t") {
		t.Errorf("the device received %s", got)
	}
	desk.got(t, `[null,null,"t","position",{"x":1}]`)
	r.expect(van, "other", "phx_join", `{}`, "not allowed by token")
	van.hangUp()
	r.people.told(t, "leave t")
}

func TestPushOnlyClientsNeedTheOption(t *testing.T) {
	r := newRuled(t, namespace.Namespace{Join: namespace.JoinToken})
	r.expect(r.connect(device), "t", "phx_join", `{}`, "not allowed by token")
	open := namespace.Namespace{Topics: "*", Join: namespace.JoinOpen, Push: namespace.PushRelay, PushOnlyClients: true}
	open.SetDefaults()
	if err := open.Validate(); err == nil || !strings.Contains(err.Error(), "push_only_clients: every client may read") {
		t.Errorf("in an open namespace: %v", err)
	}
}

func TestRightToReadFollowsTheToken(t *testing.T) {
	for _, before := range []string{device, dispatcher} {
		for _, after := range []string{device, dispatcher} {
			for _, event := range []string{"skein:token", "phx_join"} {
				r := newRuled(t, fleetOfDevices())
				c, desk := r.connect(before), r.connect(`{"sub":"desk"}`)
				r.expect(c, "t", "phx_join", `{}`, "")
				r.expect(desk, "t", "phx_join", `{}`, "")
				got := r.ask(c, "t", event, `{"token":"`+strings.ReplaceAll(after, `"`, "'")+`"}`)
				ended := strings.Contains(got, "phx_error")
				if ended != (event == "skein:token" && before != after) {
					t.Errorf("%s from %s to %s: got %s", event, before, after, got)
				}
				r.expect(desk, "t", "route", `{}`, "")
				if reads := len(c.texts()) > 0; reads != (after == dispatcher && !ended) {
					t.Errorf("%s from %s to %s: reads: %t", event, before, after, reads)
				}
			}
		}
	}
}
