package exchange_test

import (
	"errors"
	"testing"
	"time"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/exchange"
	"github.com/skein-mesh/skein/services/router/internal/fanout"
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
			e.StreamLost()
		}
		if _, _, err := b.Attach(&meshv1.Hello{Id: "a", Incarnation: 1, Bootstrap: true}, &tap{}); !errors.Is(err, c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestEdgeThatForgotThisRouterAttachesAgain(t *testing.T) {
	for name, c := range map[string]struct {
		lost bool
		wait time.Duration
		want error
	}{
		"its regular stream may follow": {true, fanout.BootstrapTime / 2, exchange.ErrAttached},
		"no regular stream follows":     {true, fanout.BootstrapTime, nil},
		"its regular stream is open":    {false, fanout.BootstrapTime, exchange.ErrAttached},
	} {
		b := newBench(t)
		e, _ := b.attach("a")
		b.announce(e, "room:1")
		if c.lost {
			e.StreamLost()
		}
		b.after(10 * time.Second) // the length of the outage does not count
		bootstrap := &meshv1.Hello{Id: "a", Incarnation: 1, Bootstrap: true}
		if _, _, err := b.Attach(bootstrap, &tap{}); !errors.Is(err, exchange.ErrAttached) {
			t.Errorf("%s, first attempt: got %v", name, err)
		}
		b.after(c.wait)
		if _, _, err := b.Attach(bootstrap, &tap{}); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v", name, err)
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
	ahead.StreamLost()
	if _, _, err := b.Attach(restarted, &tap{}); err != nil {
		t.Errorf("after the other process has stopped: %v", err)
	}
	if _, replaced, err := b.Attach(&meshv1.Hello{Id: "a", Incarnation: 9}, &tap{}); err != nil || replaced == nil {
		t.Errorf("the other process was only disconnected, and returns: replaced %v, %v", replaced, err)
	}
}
