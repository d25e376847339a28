package uplink

import (
	"errors"
	"slices"
	"testing"

	"github.com/skein-mesh/skein/pkg/channel"
)

// The owner of the topic has no rules, so only the second router can tell whether the fleet has some.
func TestEdgeWithoutRulesWaitsForEveryRouter(t *testing.T) {
	for _, c := range []struct {
		rule, sent string
		join       error
		publish    []error
	}{
		{"", "early", nil, nil},
		{"joins need a token", "", channel.ErrUnavailable, []error{channel.ErrUnavailable}},
	} {
		b, view, topic := newBench(t), viewOf("a", "b"), owned("a", "a", "b")
		(&Uplink{core: b.core}).SetBuiltIn(true)
		attach := func(id, rule string) *stream {
			s := b.greet(id, 1)
			b.core.handleRestriction(s.stream, rule, &b.fx)
			s.report(view)
			s.carryAll()
			s.ackInterest(view.GetHash())
			return s
		}

		b.core.subscribe(topic)
		owner := attach("a", "")
		results := b.publish(topic, "early")
		b.pass(SweepInterval)
		owner.carryAll()
		if len(owner.carried) > 0 || len(b.confirmed) > 0 {
			t.Fatalf("after one router: sent %q and confirmed %v, want nothing", payloads(owner.carried), b.confirmed)
		}

		attach("b", c.rule)
		owner.carryAll()
		if got := payloads(owner.carried); got != c.sent || !slices.EqualFunc(*results, c.publish, errors.Is) {
			t.Errorf("rule %q: sent %q with the results %v, want %q with %v", c.rule, got, *results, c.sent, c.publish)
		}
		if err, ended := b.confirmed[topic]; !ended || !errors.Is(err, c.join) {
			t.Errorf("rule %q: the results of joins are %v, want %v", c.rule, b.confirmed, c.join)
		}
	}
}
