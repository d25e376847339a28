package uplink

import (
	"strings"
	"testing"
	"time"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// deliverFor lets a router deliver in each tick. It returns the pings only if the edge keeps up.
func (s *stream) deliverFor(d time.Duration, keepsUp bool) {
	for range d / TickInterval {
		s.bench.core.handleDelivered(s.stream, &meshv1.Position{Session: 1, Number: s.stream.delivered + 2}, &s.bench.fx)
		if keepsUp {
			s.carryAll()
			s.ackInterest(s.bench.core.fleet.adopted.hash)
		}
		s.bench.pass(TickInterval)
	}
}

func TestNoticeAfterAStreamEnds(t *testing.T) {
	const never, soon, late = 0, continueTime, retentionTime
	for events, want := range map[string]time.Duration{
		"end":                  soon,
		"end refuse":           soon,
		"pause end":            backlogTime,
		"lag end":              backlogTime,
		"pause end refuse":     soon,
		"lag end restart":      time.Second,
		"end restart again":    time.Second,
		"dismiss end":          backlogTime,
		"pause catch-up end":   soon,
		"lag catch-up end":     soon,
		"lag leave end refuse": never,
		"end continue":         never,
		"leave end refuse":     never,
		"lag end continue":     never,
		"lag end continue end": backlogTime,
		"lag end greet wait wait wait wait continue": never,
		"end pause":                        3 * time.Second,
		"wait end":                         late,
		"wait end refuse":                  soon,
		"wait end wait wait wait continue": never,
		"freeze end refuse":                soon,
		"freeze end restart":               time.Second,
		"freeze time-out end refuse":       soon,
		"freeze freeze end refuse":         soon,
		"wait hear-other end refuse":       soon,
	} {
		t.Run(events, func(t *testing.T) {
			b, both := newBench(t), viewOf("a", "b")
			topic, other := owned("b", "a", "b"), owned("a", "a", "b")
			survivor, s := b.attach("a", both), b.attach("b", both)
			b.core.interests.subscribe(topic)
			s.deliverFor(time.Second, true)

			leaving := viewOf("a", "b")
			leaving.Hash, leaving.Members[1].State = viewOf("a").GetHash(), meshv1.State_STATE_LEAVING
			steps := map[string]func(){
				"end":        func() { s.end(); survivor.report(viewOf("a")) },
				"refuse":     func() { b.core.gaps.notePortClosed("b") },
				"pause":      func() { b.now = b.now.Add(time.Second); b.pass(TickInterval) },
				"lag":        func() { s.deliverFor(time.Second, false) },
				"catch-up":   func() { s.deliverFor(time.Second, true) },
				"dismiss":    func() { s.stream.dismissed = true },
				"leave":      func() { s.report(leaving) },
				"wait":       func() { b.pass(3 * time.Second) },
				"freeze":     func() { survivor.deliverFor(2500*time.Millisecond, true) },
				"hear-other": func() { survivor.deliverFor(TickInterval, true) },
				"time-out":   func() { s.stream.timedOut = true },
				"greet":      func() { b.greet("b", 1) },
				"restart":    func() { b.greet("b", 2) },
				"again":      func() { b.greet("b", 3) },
				"continue":   func() { s = b.attach("b", both) },
			}
			for event := range strings.FieldsSeq(events) {
				steps[event]()
			}

			var got time.Duration
			for waited := time.Second; got == never && waited < 2*retentionTime; waited += time.Second {
				b.pass(time.Second)
				if b.failed != nil {
					got = waited
				}
			}
			if got != want {
				t.Fatalf("the notice came after %s, want %s (0s is never)", got, want)
			}
			if want != never && (!b.failed(topic) || b.failed(other)) {
				t.Error("exactly the topics of the router must fail")
			}
		})
	}
}

func TestNoticeAboutAnOwnerThatALaggingEdgeNeverMet(t *testing.T) {
	b, topic := newBench(t), owned("b", "a", "b")
	s := b.attach("a", viewOf("a"))
	b.core.interests.subscribe(topic)
	s.deliverFor(time.Second, true)
	s.deliverFor(time.Second, false)

	s.report(viewOf("a", "b"))
	s.report(viewOf("a"))
	b.pass(backlogTime)
	if b.failed == nil || !b.failed(topic) || b.failed(owned("a", "a", "b")) {
		t.Error("exactly the topics of the router must fail")
	}
}

// When deliveries of a reconnected router are missing, its topics must fail, even if
// the router is not in the view yet.
func TestTopicsOfAReconnectedRouterFail(t *testing.T) {
	for hasTopics, want := range map[bool]int{true: 1, false: 0} {
		d := newGapDetector(&clock{}, newFleet(), func() bool { return hasTopics })
		stream := d.fleet.connect("b", "a")
		d.greet(stream, true)

		var fx effects
		d.reportMissed(stream, &fx)
		if len(fx.gaps) != want {
			t.Fatalf("with confirmed topics %t: got %d gaps, want %d", hasTopics, len(fx.gaps), want)
		}
		for _, g := range fx.gaps {
			if !g.match(owned("b", "a", "b")) || g.match(owned("a", "a", "b")) {
				t.Error("exactly the topics of the router must fail")
			}
		}
	}
}
