package overview

import (
	"testing"
	"time"

	"github.com/skein-mesh/skein/pkg/doctor"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

func TestOnlyManyRecentRejectionsAreAProblem(t *testing.T) {
	for _, c := range []struct {
		rejected uint64
		clients  uint64
		age      time.Duration
		want     int
	}{{20, 3, 0, 1}, {15, 3, 0, 0}, {200, 10_000, 0, 0}, {6000, 10_000, 0, 1}, {20, 3, time.Minute, 0}} {
		now := time.Now()
		all := rejections{{now.Add(-c.age), "sockets (origin)", c.rejected}}
		if got := all.findings(now, []doctor.Edge{{Report: &fleetv1.Edge{Connections: c.clients}}}); len(got) != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}
