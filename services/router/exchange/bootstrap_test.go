package exchange_test

import (
	"errors"
	"testing"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/exchange"
)

func TestBootstrapStreamReplacesOnlyAnAbandonedStream(t *testing.T) {
	for _, c := range []struct {
		registered, lost bool
		want             error
	}{{false, true, nil}, {false, false, exchange.ErrAttached}, {true, true, exchange.ErrAttached}} {
		b := newBench(t)
		e, _ := b.attach("a")
		if c.registered {
			b.announce(e)
		}
		if c.lost {
			b.StreamLost(e)
		}
		if _, _, err := b.Attach(&meshv1.Hello{Id: "a", Incarnation: 1, Bootstrap: true}, &tap{}); !errors.Is(err, c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestEdgeAttachesAfterItsClockWasSetBack(t *testing.T) {
	b := newBench(t)
	ahead, _, err := b.Attach(&meshv1.Hello{Id: "a", Incarnation: 9}, &tap{})
	if err != nil {
		t.Fatal(err)
	}
	b.announce(ahead, "room:1")
	restarted := &meshv1.Hello{Id: "a", Incarnation: 5, Bootstrap: true}
	if _, _, err := b.Attach(restarted, &tap{}); !errors.Is(err, exchange.ErrEarlierIncarnation) {
		t.Errorf("while the other process is connected: %v", err)
	}
	b.StreamLost(ahead)
	if _, _, err := b.Attach(restarted, &tap{}); err != nil {
		t.Errorf("after the other process has stopped: %v", err)
	}
	if _, replaced, err := b.Attach(&meshv1.Hello{Id: "a", Incarnation: 9}, &tap{}); err != nil || replaced == nil {
		t.Errorf("the other process was only disconnected, and returns: replaced %v, %v", replaced, err)
	}
}
