package callout

import (
	"errors"
	"testing"
	"time"

	"github.com/skein-mesh/skein/pkg/channel"
)

func TestPushWaitsWhileTheEdgeIsAway(t *testing.T) {
	for name, c := range map[string]struct {
		away              time.Duration
		missedDisconnects uint64 // at the return
		want              error
	}{
		"it has missed nothing":      {time.Second, 0, nil},
		"it has missed a disconnect": {time.Second, 1, channel.ErrUnavailable},
		"it does not return":         {time.Hour, 0, channel.ErrUnavailable},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, defaults(), func(t *testing.T, w *world) {
				r, back := w.serve("r1", &router{}), time.Now().Add(c.away)
				w.missedDisconnects = func() (uint64, bool) {
					if time.Now().Before(back) {
						return 0, false
					}
					return c.missedDisconnects, true
				}

				got := <-w.push(room("room:*"), "room:1", "m")
				called := len(r.take()) > 0
				if !errors.Is(got.err, c.want) || got.took < time.Second || called != (c.want == nil) {
					t.Errorf("got %v after %s and a call %t, want %v", got.err, got.took, called, c.want)
				}
			})
		})
	}
}
