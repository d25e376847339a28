package uplink

import (
	"errors"
	"testing"

	"github.com/skein-mesh/skein/pkg/channel"
)

func TestTimedOutPublishIsNotSentLater(t *testing.T) {
	pub := newPublisher(&clock{}, newFleet(), 1<<20)
	blocked := pub.fleet.connect("a", "a")
	first := pub.publish(channel.Broadcast{Topic: "room:1", Payload: []byte("1")}, nil)

	var fx effects
	pub.expire(pub.clock.now, &fx)
	if first != nil || len(fx.answered) != 1 || !errors.Is(fx.answered[0].err, channel.ErrUnavailable) {
		t.Fatalf("got %v and the results %v, want nil and unavailable", first, fx.answered)
	}

	second := pub.publish(channel.Broadcast{Topic: "room:1", Payload: []byte("2")}, nil)
	if got := payloads(blocked.pack(blocked.out.Take(nil)).GetPublishes()); second != nil || got != "2" {
		t.Errorf("got %v and sent %q, want nil and 2", second, got)
	}
}

func TestFullQueuesRejectPublishes(t *testing.T) {
	pub := newPublisher(&clock{}, newFleet(), 1<<20)
	big := channel.Broadcast{Topic: "t", Payload: make([]byte, 700<<10)}
	if first, second := pub.publish(big, nil), pub.publish(big, nil); first != nil || !errors.Is(second, channel.ErrOverloaded) {
		t.Errorf("without an owner: got %v and %v, want nil and overloaded", first, second)
	}

	pub.fleet.connect("a", "a")
	pub.sendAllBuffered(&effects{})
	if err := pub.publish(big, nil); !errors.Is(err, channel.ErrOverloaded) {
		t.Errorf("with a full queue: got %v, want overloaded", err)
	}
	if err := pub.publish(channel.Broadcast{Topic: "other", Payload: []byte("x")}, nil); err != nil {
		t.Errorf("a small publish must still fit: %v", err)
	}
}
