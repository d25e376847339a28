package choice

import (
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

func TestLimitsAddUpToTheCanary(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var all []*fleetv1.Edge
		var total uint64
		for i, n := range rapid.SliceOf(rapid.Uint64Range(0, 1000)).Draw(t, "connections") {
			all = append(all, &fleetv1.Edge{Incarnation: uint64(i), Connections: n, Moved: 7})
			total += n
		}
		want := rapid.Uint64Range(0, total).Draw(t, "clients")

		var got uint64
		for _, limit := range Limits(all, want) {
			moves := limit.GetMovedUntil() - 7
			if moves > all[limit.GetIncarnation()].GetConnections() {
				t.Fatalf("%v exceeds the connections of its edge", limit)
			}
			got += moves
		}
		if got != want {
			t.Fatalf("got %d moves, want %d", got, want)
		}
	})
}

func held() *fleetv1.Overrides {
	o := stored(Abortable, Green)
	o.Rollout.Paused = true
	return o
}

func TestCanaryNeedsAWayBack(t *testing.T) {
	for _, c := range []struct {
		before *fleetv1.Overrides
		want   string
	}{
		{nil, "<nil>"},
		{stored(Settled, Blue), "<nil>"},
		{held(), "<nil>"},
		{stored(Abortable, Green), "run: skein rollout pause"},
		{stored(Settled, Green), "could not go back"},
		{&fleetv1.Overrides{Paused: true}, "run: skein rebalance resume"},
	} {
		err := CheckCanary(c.before, &fleetv1.Rollout{From: Blue, To: Green})
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%v: got %v, want %s", c.before, err, c.want)
		}
	}
}

func TestBackToNeverMovesClientsElsewhere(t *testing.T) {
	for _, c := range []struct {
		before *fleetv1.Overrides
		group  string
		works  bool
	}{
		{held(), Blue, true},
		{held(), Green, false},
		{stored(Abortable, Green), Blue, true},
		{stored(Abortable, Blue), Blue, true},
		{stored(Settled, Blue), Blue, true},
		{stored(Settled, Green), Blue, false},
		{stored(Abortable, Green), "bleu", false},
		{nil, Blue, false},
	} {
		req, err := BackTo(c.before, c.group, 1)
		if (err == nil) != c.works || c.works && req.GetRollout().GetTo() != c.group {
			t.Errorf("%v, back to %s: got %v and %v", c.before, c.group, req, err)
		}
	}
}

func TestEdgesWithoutAGroupCountAsBlue(t *testing.T) {
	toGreen, toBlue := &fleetv1.Rollout{From: Blue, To: Green}, &fleetv1.Rollout{From: Green, To: Blue}
	blueRemoved := &fleetv1.Overrides{Seq: 2, EndedRollout: &fleetv1.EndedRollout{Rollout: toGreen, Gone: Blue}}
	first := &fleetv1.Overrides{Seq: 2, Rollout: &fleetv1.Rollout{From: Blue, To: Green, Ungrouped: true}}
	halfNamed := edges("", Blue, Green)
	halfNamed.Edges[0].Revision, halfNamed.Edges[1].Revision = "7c9d", "7c9d"

	for name, c := range map[string]struct {
		before  *fleetv1.Overrides
		rollout *fleetv1.Rollout
		fleet   Fleet
		want    bool
	}{
		"in the first deployment":   {nil, toGreen, edges("", Green), true},
		"in its abort":              {first, toBlue, edges(Blue, Green), true},
		"to collect testers":        {stored(Settled, Blue), toBlue, edges("", Green), true},
		"beside a named blue":       {nil, toGreen, edges("", Blue, Green), false},
		"while they learn the name": {nil, toGreen, halfNamed, true},
		"after the removal of blue": {blueRemoved, toGreen, edges("", Green), false},
		"before the next blue":      {blueRemoved, toBlue, edges("", Green), false},
		"between zones":             {first, &fleetv1.Rollout{From: "east", To: "west"}, edges("", "west"), false},
	} {
		if got := Ungrouped(c.before, c.rollout, c.fleet.Edges); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
