package uplink

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

func TestAbsencesOutliveTheirReporterUntilAnotherRouterHasThem(t *testing.T) {
	began := time.Unix(1e9, 0)
	a := newAbsences()
	first, next := ring.Member{ID: "r", Incarnation: 1}, ring.Member{ID: "r", Incarnation: 2}
	a.reported(first, []*meshv1.AbsentRouter{{Id: "x", Age: durationpb.New(time.Minute)}}, began)

	a.reported(next, nil, began.Add(time.Second))
	if got := a.changes(new(uint64), began.Add(time.Hour)); len(got) != 1 || got[0].GetAge().AsDuration() != 61*time.Minute {
		t.Errorf("got %v, want x with its current age", got)
	}

	a.reported(next, nil, began.Add(time.Hour))
	if got := a.changes(new(uint64), began.Add(time.Hour)); len(got) > 0 {
		t.Errorf("got %v, want nothing", got)
	}
}

func TestReportsOfOneRefetchCauseOneNotice(t *testing.T) {
	began := time.Unix(1e9, 0)
	at := func(second int) time.Time { return began.Add(time.Duration(second) * time.Second) }
	r := refetchTimer{told: began}

	var notices []int
	refetchOfReport := map[int]int{1: -5, 10: 10, 11: 11, 15: 10, 20: 13}
	for second := range 30 {
		if refetch, reported := refetchOfReport[second]; reported {
			r.reported(at(refetch), at(second))
		}
		if r.take(at(second)) {
			notices = append(notices, second)
		}
	}
	if !slices.Equal(notices, []int{12, 22}) {
		t.Errorf("the notices are at the seconds %v, want one after each refetch since the start", notices)
	}
}

func TestRoutersCountAsLostOnlyWithTheLastStreamOfTheirView(t *testing.T) {
	for name, c := range map[string]struct {
		end  func(b *bench, r1, r2 *stream)
		want []string
	}{
		"one of two": {func(_ *bench, r1, _ *stream) { r1.end() }, nil},
		"both":       {func(_ *bench, r1, r2 *stream) { r1.end(); r2.end() }, []string{"r1", "r2"}},
		"one has stopped as planned": {func(_ *bench, r1, r2 *stream) {
			r1.stream.left = true
			r1.end()
			r2.end()
		}, []string{"r2"}},
		"a stray router": {func(b *bench, _, _ *stream) {
			b.core.fleet.setOutside(map[ring.Member]bool{{ID: "x", Incarnation: 1}: true})
			b.attach("x", viewOf("x")).end()
		}, nil},
	} {
		b := newBench(t)
		c.end(b, b.attach("r1", viewOf("r1", "r2")), b.attach("r2", viewOf("r1", "r2")))
		if !slices.Equal(b.lostAll, c.want) {
			t.Errorf("%s: the edge has lost %v, want %v", name, b.lostAll, c.want)
		}
	}
}

func TestOpenStreamLearnsOnceOfLostRouters(t *testing.T) {
	a := newAbsences()
	var sent uint64
	next := func() []*meshv1.AbsentRouter { return a.changes(&sent, time.Now()) }
	next()

	a.lostAll(lostRouters{routers: []member{{ID: "r", Incarnation: 1}}, fleet: 1}, time.Now())
	if first, second := next(), next(); len(first) != 1 || len(second) > 0 {
		t.Errorf("the heartbeats have %v and %v, want r in the first one", first, second)
	}

	a.reported(ring.Member{ID: "r", Incarnation: 1}, nil, time.Now())
	if got := a.changes(new(uint64), time.Now()); len(got) > 0 {
		t.Errorf("got %v after the router has responded, want nothing", got)
	}
}
