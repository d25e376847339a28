package overview

import (
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/doctor"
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
		all := rejections{{now.Add(-c.age), "sockets (origin)", c.rejected, ""}}
		if got := all.findings(now, []doctor.Edge{{Report: &fleetv1.Edge{Connections: c.clients}}}); len(got) != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

func TestClosesForOversizedMessagesAreNamedWithTheirOption(t *testing.T) {
	w := newWorld()
	for second := range uint64(30) {
		w.edges[0].Activity.Closed = []*fleetv1.ReasonCount{{Reason: "too_big", Count: 10 * second}}
		w.tick(1)
	}

	if closed := w.last.GetLatest().GetClosed(); len(closed) != 1 || closed[0].GetReason() != "too_big" {
		t.Errorf("the closes are %v", closed)
	}

	problems := w.last.GetProblems()
	if len(problems) != 1 {
		t.Fatalf("the problems are %v", problems)
	}
	named := strings.Contains(problems[0].GetText(), "280 messages (too big)") // problems precede the latest rates
	if !named || !strings.Contains(problems[0].GetAdvice(), "max_frame_size") {
		t.Errorf("the problem is %v", problems[0])
	}
}
