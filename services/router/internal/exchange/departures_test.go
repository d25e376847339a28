package exchange_test

import (
	"strings"
	"testing"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/fanout"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
)

// Gossip reports the stop of a peer at any point between the events of its two streams.
func TestLeavingRouterInterruptsUnlessAllItsMessagesHaveArrived(t *testing.T) {
	const (
		healthy = "ready link connect ack subscribe "
		cutOff  = "ready unlink subscribe "
	)

	for events, want := range map[string]bool{
		healthy + "leaving mark release unlink dismiss":          false,
		healthy + "leaving release unlink mark dismiss":          false,
		healthy + "leaving mark release unlink link ack dismiss": false,
		healthy + "leaving wait mark unlink dismiss":             false,
		healthy + "joining release leaving mark unlink dismiss":  false,

		healthy + "leaving wait unlink dismiss":      true, // both streams were silent
		healthy + "leaving release dismiss":          true, // it had lost the link, and the filters with it
		healthy + "leaving release unlink link":      true,
		healthy + "leaving wait other-mark dismiss":  true,
		healthy + "leaving wait gone unlink dismiss": true,

		cutOff + "link connect leaving ack":                 true,
		cutOff + "link connect leaving unlink dismiss gone": true,
		cutOff + "leaving gone":                             true,
		cutOff + "gone leaving":                             true,
		cutOff + "gone joining link connect leaving ack":    true, // it has gone into standby

		"subscribe joining unlink leaving gone":              false, // it was never reachable
		"leaving unlink subscribe link connect ack dismiss":  false,
		"ready link connect ack leaving wait subscribe gone": false,
	} {
		t.Run(events, func(t *testing.T) {
			b, sink := newBench(t), &listener{}
			peer := &remote{b: b}
			list := func(others ...*meshv1.Member) { b.SetMembers(append(others, member("self", ready))) }

			steps := map[string]func(){
				"joining":    func() { list(member("other", joining)) },
				"ready":      func() { list(member("other", ready)) },
				"leaving":    func() { list(member("other", leaving)) },
				"gone":       func() { list() },
				"link":       peer.linkUp,
				"unlink":     func() { b.LinkDown("other", peer.link) },
				"connect":    func() { peer.connect() },
				"dismiss":    func() { b.Dismiss(peer.in) },
				"ack":        peer.acknowledge,
				"release":    func() { b.Released(peer.in, b.View().GetHash()) },
				"mark":       func() { b.HandlePeerState(peer.in, &meshv1.PeerRequest{Cuts: peer.link.cuts()}) },
				"other-mark": func() { b.HandlePeerState(peer.in, &meshv1.PeerRequest{Cuts: []uint64{7}}) },
				"wait":       func() { b.after(2 * ownership.ReleaseTimeout) },
				"subscribe": func() {
					b.subscribe(fanout.Filter{Name: "room:1"}, sink)
					if peer.link != nil {
						peer.acknowledge()
					}
				},
			}
			for event := range strings.FieldsSeq(events) {
				steps[event]()
			}

			if !sink.established || sink.interrupted != want {
				t.Errorf("established: %t, interrupted: %t, want %t", sink.established, sink.interrupted, want)
			}
		})
	}
}

// The peer has never had a stream of this router, so it has seen none end.
func TestDeliveriesThatFoundNoLinkAreReported(t *testing.T) {
	for topic, want := range map[string]bool{"room:1": true, "room:2": false} {
		b := newBench(t, member("other", ready))
		peer := &remote{b: b}
		b.LinkDown("other", nil)
		peer.connect("room:1")
		b.want(b.publish(topic), "by self")

		b.SetMembers([]*meshv1.Member{member("other", ready), member("self", leaving)}) // its proof must not pass
		peer.linkUp()
		reported := false
		for _, m := range peer.link.controls {
			reported = reported || m.GetMissed()
		}
		if reported != want {
			t.Errorf("after a message in %s, a loss is reported: %t", topic, reported)
		}
	}
}
