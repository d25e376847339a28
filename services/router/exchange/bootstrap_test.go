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
