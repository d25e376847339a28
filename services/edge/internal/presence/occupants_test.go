package presence

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/occupancy"
	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// occupancyLog is an instance that notes the name, presence, wait and last event of each report.
type occupancyLog struct{ lines []string }

func (*occupancyLog) progress() (sent, taken uint64) { return 0, 0 }

func (l *occupancyLog) send(step *meshv1.TrackStep) {
	for _, m := range step.GetOccupancies().GetItems() {
		l.lines = append(l.lines, fmt.Sprint(m.GetName(), " ", m.GetPresent(), m.GetWaitMs(), m.GetLast().GetTimeMs()))
	}
}

func TestOccupantsReportFirstAndLastClients(t *testing.T) {
	events := namespace.BackendEvents{EventsHandler: "app:1", EventsGrace: time.Second, EventsUsers: true, EventsTopics: []string{"room:*"}}
	limits := steps.NewRecent(telemetry.Nop().Log)
	tracker, err := New(Default("e1", 1), Deps{Events: events, Limits: limits, Meter: telemetry.Nop().Meter})
	if err != nil {
		t.Fatal(err)
	}
	o := tracker.Follow(func() *namespace.BackendEvents { return &events })
	counted, owner, previous := &tracker.core.occupancies, &occupancyLog{}, &occupancyLog{}
	counted.now = func() time.Time { return time.Unix(1e9, 0) }
	tracker.core.adopt(ring.New(ring.Member{ID: "p1"}))
	store := func(from port, at int64) {
		counted.store(from, occupancy.Encode(occupancy.Key{Name: "eve"}, occupancy.Last{Time: at}))
	}
	for i, step := range []struct {
		do   func()
		want string
	}{
		{func() { o.Enter(1, "ada", ""); tracker.core.attach("p1", owner) }, "ada true 0 0"},
		{func() { o.Enter(2, "ada", "room:1") }, "room:1 true 0 0"},
		{func() { o.Enter(3, strings.Repeat("x", maxUserLen+1), "news") }, ""},
		{func() { o.SetUser(2, "bob") }, "bob true 0 0"},
		{func() { o.Leave(1, false); o.Leave(1, false); o.SetUser(1, "eve") }, "ada false 1000 0"},
		{func() { o.Leave(2, true) }, "bob false 10000 0, room:1 false 10000 0"},
		{func() { store(owner, 7); store(previous, 0); store(previous, 5) }, "eve false 10000 7"},
		{func() { store(owner, 0); counted.announce(owner, func() {}) }, ""},
	} {
		owner.lines = nil
		if step.do(); strings.Join(owner.lines, ", ") != step.want {
			t.Errorf("step %d: got %q, want %q", i, owner.lines, step.want)
		}
	}
	if got := limits.List(); len(got) != 1 || !strings.Contains(got[0].Example, "1025 bytes") {
		t.Errorf("doctor receives %v, want the user whose id is too long", got)
	}
}
