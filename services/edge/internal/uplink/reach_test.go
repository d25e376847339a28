package uplink

import (
	"slices"
	"testing"
	"time"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

func TestReadyOnceAnnouncedAtEveryOwner(t *testing.T) {
	b := newBench(t)
	v := viewOf("a", "b")
	sa := b.attach("a", v)
	sa.carryAll()
	sa.ackInterest(v.GetHash())
	if b.core.reach.ready {
		t.Fatal("ready without b")
	}
	sb := b.attach("b", v)
	if b.core.reach.ready {
		t.Fatal("ready before b has the interests")
	}
	sb.carryAll()
	sb.ackInterest(v.GetHash())
	if !b.core.reach.ready {
		t.Fatal("not ready")
	}
	sb.end()
	b.pass(OwnerTimeout - TickInterval)
	if !b.core.reach.ready || b.failed != nil || len(b.core.reach.unreachable) > 0 {
		t.Fatal("a short outage must not matter")
	}
	b.pass(3 * TickInterval)
	if !b.core.reach.ready {
		t.Error("one unreachable router made the edge unready")
	}
	if got := b.core.reach.unreachable; !slices.Equal(got, []string{"b"}) {
		t.Errorf("unreachable routers: %q", got)
	}
	if b.failed == nil || !b.failed(owned("b", "a", "b")) || b.failed(owned("a", "a", "b")) {
		t.Error("exactly the topics of b must fail")
	}
	sa.end()
	b.pass(OwnerTimeout + 2*TickInterval)
	if b.core.reach.ready {
		t.Error("ready without an owner")
	}
	sb = b.attach("b", v)
	sb.carryAll()
	sb.ackInterest(v.GetHash())
	if !b.core.reach.ready {
		t.Error("not ready although b is reachable again")
	}
	b.pass(TickInterval)
	if got := b.core.reach.unreachable; !slices.Equal(got, []string{"a"}) {
		t.Errorf("unreachable routers: %q", got)
	}
}

func TestAnEdgeStartsWhileOneRouterIsUnreachable(t *testing.T) {
	b := newBench(t)
	v := viewOf("a", "b")
	sa := b.attach("a", v)
	sa.carryAll()
	sa.ackInterest(v.GetHash())
	b.pass(OwnerTimeout)
	if b.core.reach.ready {
		t.Error("ready before the timeout of b")
	}
	b.pass(2 * TickInterval)
	if !b.core.reach.ready {
		t.Error("one unreachable router keeps a new edge from becoming ready")
	}
}

func TestTopicsFailAgainWhileTheirOwnerIsUnreachable(t *testing.T) {
	r := &reach{clock: &clock{}, fleet: newFleet()}
	r.fleet.connect("a", "a", "b")

	var failed []time.Duration
	for waited := time.Duration(0); waited < 3*OwnerTimeout; waited += TickInterval {
		var fx effects
		r.watchOwners(&fx)
		if fx.lost != nil {
			failed = append(failed, waited)
		}
		r.clock.advance(r.clock.wall.Add(TickInterval))
	}
	if want := []time.Duration{OwnerTimeout, 2 * OwnerTimeout}; !slices.Equal(failed, want) {
		t.Errorf("the topics failed after %v, want %v", failed, want)
	}
}

func TestAllTopicsFailWithoutRouters(t *testing.T) {
	b := newBench(t)
	s := b.attach("a", viewOf("a"))
	s.carryAll()
	s.report(viewOf())
	b.pass(OwnerTimeout + 3*TickInterval)
	if b.core.reach.ready || b.failed == nil || !b.failed("anything") {
		t.Error("without an owner, all topics must fail")
	}
}

// While a process is stopped, responses arrive in its socket buffers. It must read them
// before its timeouts expire.
func TestTimeoutsExcludeStoppedTime(t *testing.T) {
	b := newBench(t)
	v := viewOf("a", "b")
	s := b.attach("a", v)
	topic := owned("a", "a", "b")
	b.core.interests.subscribe(topic)
	published := b.publish(topic, "1")
	b.pass(TickInterval) // detects that b
	b.now = b.now.Add(time.Minute)
	b.core.tick(b.now, &b.fx)
	b.apply()
	if len(b.confirmed) > 0 || len(*published) > 0 || b.failed != nil {
		t.Errorf("timeout after a pause: joins %v, publishes %v, topics failed: %t", b.confirmed, *published, b.failed != nil)
	}
	s.carryAll()
	s.ackInterest(v.GetHash())
	s.ack(s.carried[0], meshv1.PublishError_PUBLISH_ERROR_UNSPECIFIED)
	if err, ok := b.confirmed[topic]; !ok || err != nil || !slices.Equal(*published, []error{nil}) {
		t.Errorf("the join returned %v (%t), the publish %v", err, ok, *published)
	}
}

func TestOnlyConfirmedTopicsFailForARouterThatWasReady(t *testing.T) {
	b, both := newBench(t), viewOf("a", "b")
	b.core.interests.subscribe(owned("a", "a", "b"))
	a := b.attach("a", both)
	if b.failed != nil {
		t.Fatal("the first router of an edge failed topics whose joins wait")
	}
	a.carryAll()
	a.ackInterest(both.GetHash())
	b.attach("b", both)
	if b.failed == nil || !b.failed(owned("b", "a", "b")) || b.failed(owned("a", "a", "b")) {
		t.Error("the topics of the later router did not fail alone")
	}
}
