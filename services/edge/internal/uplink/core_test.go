package uplink

import (
	"errors"
	"slices"
	"testing"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

func TestJoinIsConfirmedByTheOwnerUnderTheSameView(t *testing.T) {
	b := newBench(t)
	v := viewOf("a", "b")
	first, second := b.attach("a", v), b.attach("b", v)
	topic := owned("b", "a", "b")
	b.core.interests.subscribe(topic)
	first.carryAll()
	second.carryAll()
	if first.interests[topic] || !second.interests[topic] {
		t.Fatalf("interests: %v, %v", first.interests, second.interests)
	}
	first.ackInterest(v.GetHash())
	if len(b.confirmed) != 0 {
		t.Fatal("confirmed by a router that does not own the topic")
	}
	second.ackInterest(v.GetHash())
	if err, ok := b.confirmed[topic]; !ok || err != nil {
		t.Fatalf("got %v, %v", err, ok)
	}
	b.core.interests.unsubscribe(topic)
	second.carryAll()
	if second.interests[topic] {
		t.Error("the router still has the interest of a removed topic")
	}
}

func TestJoinWaitsForTheSameViewUntilTimeout(t *testing.T) {
	b := newBench(t)
	s := b.attach("a", viewOf("a"))
	b.core.interests.subscribe("room:1")
	s.carryAll()
	s.ackInterest(42)
	b.pass(ViewTimeout - 2*TickInterval)
	if len(b.confirmed) != 0 {
		t.Fatal("confirmed under another view")
	}
	b.pass(3 * TickInterval)
	if err, ok := b.confirmed["room:1"]; !ok || err != nil {
		t.Fatalf("got %v, %v", err, ok)
	}
}

func TestJoinWithoutOwnerFails(t *testing.T) {
	b := newBench(t)
	b.core.interests.subscribe("room:1")
	b.pass(OwnerTimeout - TickInterval)
	if len(b.confirmed) != 0 {
		t.Fatal("too early")
	}
	b.pass(2 * TickInterval)
	if err := b.confirmed["room:1"]; !errors.Is(err, channel.ErrUnavailable) {
		t.Fatalf("got %v", err)
	}
	s := b.attach("a", viewOf("a"))
	s.carryAll()
	if len(s.interests) != 0 {
		t.Errorf("interests of a failed join: %v", s.interests)
	}
}

func TestOwnerChangeRepeatsAnnouncementAndConfirmation(t *testing.T) {
	b := newBench(t)
	one, two := viewOf("a"), viewOf("a", "b")
	sa := b.attach("a", one)
	topic := owned("b", "a", "b")
	b.core.interests.subscribe(topic)
	sa.carryAll() // never acknowledged
	sb := b.attach("b", two)
	sa.report(two)
	sa.carryAll()
	sb.carryAll()
	if sa.interests[topic] || !sb.interests[topic] {
		t.Fatalf("interests: %v, %v", sa.interests, sb.interests)
	}
	sa.ackInterest(two.GetHash())
	if len(b.confirmed) != 0 {
		t.Fatal("confirmed by the earlier owner")
	}
	sb.ackInterest(two.GetHash())
	if len(b.confirmed) != 1 {
		t.Fatal("not confirmed by the new owner")
	}
}

func TestPublishesWaitForTheEarlierOwner(t *testing.T) {
	b := newBench(t)
	one, two := viewOf("a"), viewOf("a", "b")
	sa := b.attach("a", one)
	topic := owned("b", "a", "b")
	first := b.publish(topic, "1")
	sa.carryAll()
	sb := b.attach("b", two)
	sa.report(two)
	second := b.publish(topic, "2")
	sb.carryAll()
	if len(sb.carried) != 0 {
		t.Fatal("sent to the new owner while a publish to the earlier owner is in flight")
	}
	sa.ack(sa.carried[0], meshv1.PublishError_PUBLISH_ERROR_UNSPECIFIED)
	sb.carryAll()
	if payloads(sb.carried) != "2" {
		t.Fatalf("new owner got %q", payloads(sb.carried))
	}
	sb.ack(sb.carried[0], meshv1.PublishError_PUBLISH_ERROR_OVERLOADED)
	if !slices.Equal(*first, []error{nil}) || !slices.Equal(*second, []error{channel.ErrOverloaded}) {
		t.Errorf("answers: %v, %v", *first, *second)
	}
}

func TestBrokenStreamFailsSentPublishes(t *testing.T) {
	b := newBench(t)
	v := viewOf("a")
	s := b.attach("a", v)
	s.carryAll()
	var answers []*[]error
	for _, p := range []string{"1", "2", "3"} {
		answers = append(answers, b.publish("room:1", p))
	}
	s.carry(2)
	s.end()
	answers = append(answers, b.publish("room:1", "4"))
	again := b.attach("a", v)
	again.carryAll()
	if got := payloads(again.carried); got != "34" {
		t.Fatalf("second stream carried %q", got)
	}
	for _, p := range again.carried {
		again.ack(p, meshv1.PublishError_PUBLISH_ERROR_UNSPECIFIED)
	}
	want := []error{channel.ErrUnavailable, channel.ErrUnavailable, nil, nil}
	for i, a := range answers {
		if !slices.Equal(*a, want[i:i+1]) {
			t.Errorf("publish %d: %v, want %v", i+1, *a, want[i])
		}
	}
	if len(b.core.publisher.flows) != 0 || b.core.publisher.buffered != 0 || b.core.publisher.bufferedBytes != 0 {
		t.Errorf("remaining: %d flows, %d buffered publishes, %d bytes", len(b.core.publisher.flows), b.core.publisher.buffered, b.core.publisher.bufferedBytes)
	}
}

func TestPublishesTimeOut(t *testing.T) {
	b := newBench(t)
	s := b.attach("a", viewOf("a"))
	held := b.publish("room:1", "1") // in flight, never acknowledged
	s.carryAll()
	b.pass(OwnerTimeout + TickInterval)
	if !slices.Equal(*held, []error{channel.ErrUnavailable}) {
		t.Fatalf("in flight: %v", *held)
	}
	s.ack(s.carried[0], meshv1.PublishError_PUBLISH_ERROR_UNSPECIFIED) // late
	s.end()
	held = b.publish("room:1", "2") // no stream
	b.pass(OwnerTimeout + TickInterval)
	if !slices.Equal(*held, []error{channel.ErrUnavailable}) || b.core.publisher.buffered != 0 {
		t.Fatalf("buffered: %v, %d remain", *held, b.core.publisher.buffered)
	}
}

func TestLaterProcessOfARouterReplacesTheEarlier(t *testing.T) {
	b := newBench(t)
	v := viewOf("a")
	early := b.attach("a", v)
	late := b.greet("a", 2)
	late.report(v)
	if b.core.handleHello(newRouterStream(false, 1, nil), &meshv1.Hello{Id: "a", Incarnation: 1}) {
		t.Error("the stream to an earlier process was accepted")
	}
	early.end()
	if b.core.fleet.streams["a"] != late.stream {
		t.Error("the end of the earlier stream removed the later one")
	}
}

func TestLateViewOfAnEarlierProcessOfARouterIsRejected(t *testing.T) {
	b := newBench(t)
	early, late := b.greet("a", 1), b.greet("a", 2)
	late.report(viewOf("a"))
	if b.core.handleView(early.stream, viewOf("a"), &b.fx) {
		t.Error("the stream to the earlier process was attached")
	}
	early.end()
	if b.core.fleet.streams["a"] != late.stream {
		t.Error("the end of the earlier stream removed the later one")
	}
}

// After the stream to a later process ends, the next stream to the earlier process must
// continue its deliveries. Otherwise messages in flight are lost.
func TestEarlierProcessOfARouterContinuesAfterTheLaterEnded(t *testing.T) {
	b := newBench(t)
	greet := func(incarnation uint64) *stream {
		s := b.greet("a", incarnation)
		s.report(viewOf("a"))
		return s
	}
	greet(2).end()
	early := greet(1)
	early.stream.process.cursor.begin(&meshv1.Position{Session: 7, Number: 1})
	early.end()
	if got := b.core.position("a"); got.GetSession() != 7 {
		t.Errorf("the next stream continues %v", got)
	}
}

func TestBootstrapStreamsOnlyReceiveViews(t *testing.T) {
	b := newBench(t)
	v := viewOf("a", "b")
	seed := &stream{bench: b, stream: newRouterStream(true, 1<<20, nil)}
	if !b.core.fleet.bootstrapNeeded(nil) {
		t.Error("a bootstrap stream is needed while nothing is attached")
	}
	if !b.core.handleHello(seed.stream, &meshv1.Hello{Id: "a", Incarnation: 1}) {
		t.Fatal("refused")
	}
	seed.report(v)
	b.core.interests.subscribe("room:1")
	got := b.publish("room:1", "1")
	seed.carryAll()
	if seed.last != 0 || len(seed.carried) != 0 || len(*got) != 0 {
		t.Error("a bootstrap stream must not send interests or publishes")
	}
	if len(b.core.members(cluster.RoleRouter)) != 2 || b.core.fleet.adopted.hash != v.GetHash() {
		t.Error("the view of a bootstrap stream must be adopted")
	}
	b.attach("b", v)
	if b.core.fleet.bootstrapNeeded(nil) || !b.core.fleet.bootstrapNeeded(seed.stream) {
		t.Error("only a bootstrap stream to a router without another stream is needed")
	}
	b.attach("a", v)
	if b.core.fleet.bootstrapNeeded(seed.stream) {
		t.Error("the bootstrap stream is not needed any more")
	}
	if b.core.handleHello(newRouterStream(true, 1, nil), &meshv1.Hello{Id: "a", Incarnation: 1}) {
		t.Error("a second stream to a was accepted")
	}
}
