package handover

import (
	"errors"
	"testing"

	"github.com/skein-mesh/skein/pkg/channel"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// A message can still wait in the queue of a source when its history is cleared.
func TestErasedMessageThatArrivesLateReachesOnlyAnEarlierStream(t *testing.T) {
	b := newBacklog(newMemory(1 << 20))
	b.erasures = &erasures{}
	add := func(topic string, offset uint64) error {
		m := &routerv1.Message{Topic: topic, Cursor: channel.Position{Epoch: 1, Offset: offset}.String()}
		return b.add(&routerv1.SubscribeResponse{Kind: &routerv1.SubscribeResponse_Message{Message: m}})
	}

	b.attach(0)
	b.erasures.add("room", channel.Position{Epoch: 1, Offset: 2})
	if err := add("room", 1); err != nil {
		t.Fatalf("the open stream was interrupted: %v", err)
	}
	if _, ok := b.attach(0); ok {
		t.Error("a new stream continues before the message")
	}
	if _, ok := b.attach(1); !ok {
		t.Fatal("a new stream does not continue after the message")
	}

	if err := errors.Join(add("other", 2), add("room", 3)); err != nil {
		t.Errorf("messages that are not erased: %v", err)
	}
	if err := add("room", 2); !errors.Is(err, errErased) {
		t.Errorf("an erased message for the new stream: got %v, want %v", err, errErased)
	}
}
