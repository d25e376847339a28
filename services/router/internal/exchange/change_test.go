package exchange_test

import (
	"testing"
	"time"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/exchange"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
)

func TestNewOwnerWaitsForThePreviousOwner(t *testing.T) {
	for name, c := range map[string]struct {
		happens func(b *bench, in *exchange.Inbound, link *wire)
		want    string
	}{
		"nothing":                    {func(*bench, *exchange.Inbound, *wire) {}, "waits"},
		"another view":               {func(b *bench, in *exchange.Inbound, _ *wire) { b.Released(in, 1) }, "waits"},
		"released":                   {func(b *bench, in *exchange.Inbound, _ *wire) { b.Released(in, b.View().GetHash()) }, "by self"},
		"link broken":                {func(b *bench, _ *exchange.Inbound, link *wire) { b.LinkDown("other", link) }, "by self"},
		"the timeout has passed":     {func(b *bench, _ *exchange.Inbound, _ *wire) { b.after(ownership.ReleaseTimeout) }, "by self"},
		"the timeout has not passed": {func(b *bench, _ *exchange.Inbound, _ *wire) { b.after(ownership.ReleaseTimeout / 2) }, "waits"},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t, member("other", ready))
			link := &wire{}
			b.LinkUp("other", link)
			in := b.accept("other", &relay{})
			b.after(2 * time.Second)
			topic := b.topicOf("other")
			b.SetMembers([]*meshv1.Member{member("other", leaving), member("self", ready)})
			seq := b.publish(topic)
			c.happens(b, in, link)
			b.want(seq, c.want)
		})
	}
}

func TestReleasedAfterEveryFence(t *testing.T) {
	b := newBench(t, member("other", ready))
	link := &wire{}
	b.LinkUp("other", link)
	first, p1 := b.attach("a")
	second, p2 := b.attach("b")
	_, p3 := b.attach("c")
	b.SetMembers([]*meshv1.Member{member("other", ready), member("third", ready), member("self", ready)})
	hash := b.View().GetHash()
	first.Fenced(p1.fences[len(p1.fences)-1])
	second.Fenced(p2.fences[len(p2.fences)-1])
	if link.released() == hash {
		t.Error("released before the third edge returned the fence")
	}
	b.after(ownership.FenceTime)
	if link.released() != hash {
		t.Error("not released after a second")
	}
	if len(p2.fences) == 0 || len(p3.fences) == 0 || len(p1.views) != 2 {
		t.Error("an edge did not receive the fence or the view")
	}
}

func TestLeavingRouterReleasesItsTopicsInHandOver(t *testing.T) {
	b := newBench(t, member("other", ready))
	link := &wire{}
	b.LinkUp("other", link)
	e, stream := b.attach("a")
	b.announce(e, b.topicOf("self"))
	b.SetMembers([]*meshv1.Member{member("other", ready), member("self", leaving)})
	b.after(ownership.FenceTime)
	if link.released() == b.View().GetHash() {
		t.Error("released before the hand-over")
	}

	b.HandOver()
	e.Fenced(stream.fences[len(stream.fences)-1])
	if link.released() != b.View().GetHash() {
		t.Error("not released after the fence")
	}
	if b.CanLeave() {
		t.Error("can leave before the other processes know it")
	}
}

// Backends use a leaving router until it refuses their publishes. It must not wait for that.
func TestLeaveWhileBackendsPublish(t *testing.T) {
	b := newBench(t, member("other", ready))
	link := &wire{}
	b.LinkUp("other", link)
	b.SetMembers([]*meshv1.Member{member("other", ready), member("self", leaving)})
	b.HandOver()
	b.after(ownership.FenceTime)
	b.publish("room:1")
	if len(link.forwards) != 1 || !b.CanLeave() {
		t.Errorf("%d forwards, can leave: %t", len(link.forwards), b.CanLeave())
	}
	b.Publish(exchange.FromEdge, &relay{}, &meshv1.Publish{Broadcast: &meshv1.Broadcast{Topic: "room:1"}})
	b.after(2 * exchange.LeaveDelay)
	if b.CanLeave() {
		t.Error("can leave before the publish of an edge has an outcome")
	}
}
