package overrides_test

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/skein-mesh/skein/internal/choice"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	"github.com/skein-mesh/skein/services/presence/internal/overrides"
)

var by = overrides.Change{Instance: "p", Author: "mira at 10.0.0.1:40000", At: time.Unix(1_800_000_000, 0)}

func edge(id, group string) *fleetv1.Edge {
	return &fleetv1.Edge{Id: id, Incarnation: 1, Group: group, State: fleetv1.EdgeState_EDGE_STATE_READY}
}

func starting(id, group string) *fleetv1.Edge {
	e := edge(id, group)
	e.State = fleetv1.EdgeState_EDGE_STATE_STARTING
	return e
}

func pause(paused bool) *fleetv1.OverrideRequest {
	return &fleetv1.OverrideRequest{Change: &fleetv1.OverrideRequest_Paused{Paused: paused}}
}

func drain(id string) *fleetv1.OverrideRequest {
	return &fleetv1.OverrideRequest{Change: &fleetv1.OverrideRequest_Drain{Drain: id}}
}

func undrain(id string) *fleetv1.OverrideRequest {
	return &fleetv1.OverrideRequest{Change: &fleetv1.OverrideRequest_Undrain{Undrain: id}}
}

func rollout(from, to string, rate float64) *fleetv1.OverrideRequest {
	return &fleetv1.OverrideRequest{Change: &fleetv1.OverrideRequest_Rollout{
		Rollout: &fleetv1.Rollout{From: from, To: to, Rate: rate},
	}}
}

func TestRejectedRequests(t *testing.T) {
	fleet := []*fleetv1.Edge{edge("a", "blue"), edge("b", "blue"), edge("c", "green"), starting("d", "red")}
	drained := &fleetv1.Overrides{Seq: 1, Instance: "p", Drains: []*fleetv1.Drain{{Edge: "b", Incarnation: 1}, {Edge: "c", Incarnation: 1}}}
	replaced := &fleetv1.Overrides{Seq: 1, Instance: "p", Rollout: &fleetv1.Rollout{From: "blue", To: "green", Rate: 1}}
	for name, c := range map[string]struct {
		req    *fleetv1.OverrideRequest
		latest *fleetv1.Overrides
		kind   overrides.Kind
		want   string
	}{
		"no change":             {&fleetv1.OverrideRequest{}, nil, overrides.Invalid, "contains no change"},
		"unknown edge":          {drain("x"), nil, overrides.Unknown, `edge "x" is unknown`},
		"last serving edge":     {drain("a"), drained, overrides.Refused, "a is the last serving edge"},
		"last of the new group": {drain("c"), replaced, overrides.Refused, "c is the last serving edge"},
		"not drained":           {undrain("a"), drained, overrides.Unknown, `"a" has no drain to cancel`},
		"same group":            {rollout("blue", "blue", 1), nil, overrides.Invalid, "the same group"},
		"no group":              {rollout("", "green", 1), nil, overrides.Invalid, "from must be the name of a group"},
		"odd group":             {rollout("blue", "g r", 1), nil, overrides.Invalid, "to must be the name of a group"},
		"no rate":               {rollout("blue", "green", 0), nil, overrides.Invalid, "rate must be more than 0"},
		"negative rate":         {rollout("blue", "green", -1), nil, overrides.Invalid, "rate"},
		"NaN as rate":           {rollout("blue", "green", math.NaN()), nil, overrides.Invalid, "rate"},
		"infinite rate":         {rollout("blue", "green", math.Inf(1)), nil, overrides.Invalid, "rate"},
		"from unknown group":    {rollout("black", "green", 1), nil, overrides.Unknown, `no edge in group "black"`},
		"to unknown group":      {rollout("blue", "black", 1), nil, overrides.Unknown, `no edge in group "black"`},
		"to starting group":     {rollout("blue", "red", 1), nil, overrides.Refused, `no edge in group "red" is ready`},
		"to drained group":      {rollout("blue", "green", 1), drained, overrides.Refused, `no edge in group "green" is ready`},
		"last number":           {pause(true), &fleetv1.Overrides{Seq: 1 << 53, Instance: "p"}, overrides.Refused, "maximum sequence number"},
	} {
		_, err := overrides.Next(c.req, c.latest, choice.Fleet{Edges: fleet}, by)
		var e *overrides.Error
		if !errors.As(err, &e) || e.Kind != c.kind || !strings.Contains(e.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

func TestChangesAreCombined(t *testing.T) {
	fleet := []*fleetv1.Edge{edge("a", "blue"), edge("b", "green"), edge("c", "green")}
	var latest *fleetv1.Overrides
	for i, step := range []struct {
		req  *fleetv1.OverrideRequest
		seq  uint64
		want func(*fleetv1.Overrides) bool
	}{
		{pause(false), 0, func(o *fleetv1.Overrides) bool { return o == nil }},
		{pause(true), 1, (*fleetv1.Overrides).GetPaused},
		{pause(true), 1, (*fleetv1.Overrides).GetPaused},
		{drain("b"), 2, func(o *fleetv1.Overrides) bool { return o.GetPaused() && o.GetDrains()[0].GetIncarnation() == 1 }},
		{drain("b"), 2, func(o *fleetv1.Overrides) bool { return len(o.GetDrains()) == 1 }},
		{rollout("blue", "green", 5), 3, func(o *fleetv1.Overrides) bool { return o.GetRollout().GetRate() == 5 && len(o.GetDrains()) == 1 }},
		{rollout("blue", "green", 9), 4, func(o *fleetv1.Overrides) bool { return o.GetRollout().GetRate() == 9 }},
		{undrain("b"), 5, func(o *fleetv1.Overrides) bool { return len(o.GetDrains()) == 0 && o.GetPaused() }},
		{rollout("green", "blue", 9), 6, func(o *fleetv1.Overrides) bool { return o.GetRollout().GetTo() == "blue" }},
		{pause(false), 7, func(o *fleetv1.Overrides) bool { return !o.GetPaused() && o.GetRollout() != nil }},
	} {
		next, err := overrides.Next(step.req, latest, choice.Fleet{Edges: fleet}, by)
		if err != nil || next.GetSeq() != step.seq || !step.want(next) {
			t.Fatalf("step %d: got %v, %v", i, next, err)
		}
		latest = next
	}
}

// The operator can still change the rate of a rollout after the old edges have stopped.
func TestRolloutOutlivesTheGroupItEmptied(t *testing.T) {
	latest := &fleetv1.Overrides{Seq: 1, Instance: "p", Rollout: &fleetv1.Rollout{From: "blue", To: "green", Rate: 1}}
	if next, err := overrides.Next(rollout("blue", "green", 2), latest, choice.Fleet{Edges: []*fleetv1.Edge{edge("b", "green")}}, by); err != nil || next.GetRollout().GetRate() != 2 {
		t.Errorf("got %v, %v", next, err)
	}
}

func TestOldDrainsAreRemoved(t *testing.T) {
	latest := &fleetv1.Overrides{Seq: 1, Instance: "p", Drains: []*fleetv1.Drain{
		{Edge: "a", Incarnation: 1}, {Edge: "b", Incarnation: 7}, {Edge: "gone", Incarnation: 1},
	}}
	later := edge("a", "")
	later.Incarnation = 2
	same := edge("b", "")
	same.Incarnation = 7
	fleet := []*fleetv1.Edge{later, same}
	drains := func() string {
		next, err := overrides.Next(pause(true), latest, choice.Fleet{Edges: fleet}, by)
		if err != nil {
			t.Fatal(err)
		}
		var ids []string
		for _, d := range next.GetDrains() {
			ids = append(ids, d.GetEdge())
		}
		return strings.Join(ids, " ")
	}
	if got := drains(); got != "b gone" {
		t.Errorf("drain of an earlier incarnation: %q are left", got)
	}
	for i := range 100 {
		latest.Drains = append(latest.Drains, &fleetv1.Drain{Edge: fmt.Sprint("e", i), Incarnation: 1})
	}
	if got := drains(); got != "b" {
		t.Errorf("too many drains of unknown edges: %q are left", got)
	}
}

// An edge started while its clock was ahead, was drained, and restarted with the correct
// time.
func TestDrainOfAnEdgeWhoseClockWasCorrected(t *testing.T) {
	latest := &fleetv1.Overrides{Seq: 1, Instance: "p", Drains: []*fleetv1.Drain{{Edge: "a", Incarnation: 9}}}
	next, err := overrides.Next(drain("a"), latest, choice.Fleet{Edges: []*fleetv1.Edge{edge("a", "blue"), edge("b", "blue")}}, by)
	if err != nil || len(next.GetDrains()) != 1 || next.GetDrains()[0].GetIncarnation() != 1 {
		t.Errorf("got %v, %v", next, err)
	}
}

func TestCheck(t *testing.T) {
	good := func(change func(*fleetv1.Overrides)) *fleetv1.Overrides {
		o := &fleetv1.Overrides{
			Seq: 1, Instance: "p", Rollout: &fleetv1.Rollout{From: "blue", To: "green", Rate: 1},
			Drains: []*fleetv1.Drain{{Edge: "a", Incarnation: 1}},
		}
		change(o)
		return o
	}
	for name, c := range map[string]struct {
		overrides *fleetv1.Overrides
		want      string
	}{
		"none":            {nil, ""},
		"empty":           {&fleetv1.Overrides{}, ""},
		"good":            {good(func(*fleetv1.Overrides) {}), ""},
		"no number":       {good(func(o *fleetv1.Overrides) { o.Seq = 0 }), "seq 0"},
		"too large":       {good(func(o *fleetv1.Overrides) { o.Seq = math.MaxUint64 }), "seq"},
		"no instance":     {good(func(o *fleetv1.Overrides) { o.Instance = "" }), "instance"},
		"bad edge":        {good(func(o *fleetv1.Overrides) { o.Drains[0].Edge = "\n" }), "drain"},
		"no incarnation":  {good(func(o *fleetv1.Overrides) { o.Drains[0].Incarnation = 0 }), "incarnation"},
		"bad rollout":     {good(func(o *fleetv1.Overrides) { o.Rollout.Rate = math.Inf(1) }), "rate"},
		"too many drains": {good(func(o *fleetv1.Overrides) { o.Drains = slices.Repeat(o.GetDrains(), overrides.MaxDrains+1) }), "drains"},
		"maximum drains":  {good(func(o *fleetv1.Overrides) { o.Drains = slices.Repeat(o.GetDrains(), overrides.MaxDrains) }), ""},
	} {
		if err := overrides.Check(c.overrides); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestKept(t *testing.T) {
	first, second := &fleetv1.Overrides{Seq: 2, Instance: "a"}, &fleetv1.Overrides{Seq: 2, Instance: "b"}
	edges := []*fleetv1.Edge{{Overrides: first}, {Overrides: second}, {}, {Overrides: &fleetv1.Overrides{Seq: 3, Instance: "a"}}}
	if a, b, none := overrides.Kept(first, edges), overrides.Kept(second, edges), overrides.Kept(nil, edges); a != 3 || b != 2 || none != 4 {
		t.Errorf("got %d, %d, %d", a, b, none)
	}
}

func TestHolds(t *testing.T) {
	latest := &fleetv1.Overrides{
		Paused: true, Rollout: &fleetv1.Rollout{From: "blue", To: "green", Rate: 1}, Drains: []*fleetv1.Drain{{Edge: "a"}},
	}
	for _, c := range []struct {
		req  *fleetv1.OverrideRequest
		want bool
	}{
		{pause(true), true}, {pause(false), false}, {drain("a"), true}, {drain("b"), false}, {undrain("a"), false}, {undrain("b"), true},
		{rollout("blue", "green", 1), true}, {rollout("blue", "green", 2), false}, {rollout("green", "blue", 1), false},
		{&fleetv1.OverrideRequest{}, false},
	} {
		if got := overrides.Holds(c.req, latest); got != c.want {
			t.Errorf("%v: %v", c.req, got)
		}
	}
}

// After any request, the result is newer than before and valid, and at least one edge
// serves.
func TestNextIsAlwaysValid(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		groups, ids := rapid.SampledFrom([]string{"", "blue", "green"}), rapid.SampledFrom([]string{"a", "b", "c", "x"})
		var fleet []*fleetv1.Edge
		for _, id := range []string{"a", "b", "c"} {
			fleet = append(fleet, edge(id, groups.Draw(t, "group")))
		}
		var latest *fleetv1.Overrides
		for range 12 {
			req := rapid.SampledFrom([]*fleetv1.OverrideRequest{
				pause(rapid.Bool().Draw(t, "paused")), drain(ids.Draw(t, "drain")), undrain(ids.Draw(t, "undrain")),
				rollout(groups.Draw(t, "from"), groups.Draw(t, "to"), rapid.Float64().Draw(t, "rate")),
			}).Draw(t, "change")
			before := proto.CloneOf(latest)
			next, err := overrides.Next(req, latest, choice.Fleet{Edges: fleet}, by)
			switch {
			case !proto.Equal(before, latest):
				t.Fatal("the previous overrides were changed")
			case err != nil:
				continue
			case overrides.Check(next) != nil:
				t.Fatalf("%v: %v", next, overrides.Check(next))
			case next != latest && choice.Compare(next, latest) <= 0:
				t.Fatalf("%v is not later than %v", next, latest)
			}
			latest = next
			if !slices.ContainsFunc(fleet, func(e *fleetv1.Edge) bool {
				return !slices.ContainsFunc(latest.GetDrains(), func(d *fleetv1.Drain) bool { return d.GetEdge() == e.GetId() })
			}) {
				t.Fatalf("no edge serves with %v", latest)
			}
		}
	})
}

// All members converge to the same version, whatever they receive first and how often.
func TestLatestIsTheSameEverywhere(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		draw := rapid.Custom(func(t *rapid.T) *fleetv1.Overrides {
			return &fleetv1.Overrides{Seq: rapid.Uint64Range(1, 3).Draw(t, "seq"), Instance: rapid.SampledFrom([]string{"p", "q"}).Draw(t, "instance")}
		})
		all := rapid.SliceOfN(draw, 1, 6).Draw(t, "orders")
		latest := func(list []*fleetv1.Overrides) *fleetv1.Overrides {
			var last *fleetv1.Overrides
			for _, o := range list {
				if choice.Compare(o, last) > 0 {
					last = o
				}
			}
			return last
		}
		a := latest(all)
		b := latest(append(rapid.Permutation(all).Draw(t, "permutation"), all...))
		if !proto.Equal(a, b) {
			t.Fatalf("%v and %v", a, b)
		}
	})
}

func TestRefusalRecommendsNoRolloutToARetiredGroup(t *testing.T) {
	fleet := []*fleetv1.Edge{edge("a", "blue"), edge("b", "green")}
	retire := &fleetv1.OverrideRequest{Change: &fleetv1.OverrideRequest_Retire{Retire: "blue"}}
	var o *fleetv1.Overrides
	for _, req := range []*fleetv1.OverrideRequest{rollout("blue", "green", 1), retire} {
		var err error
		if o, err = overrides.Next(req, o, choice.Fleet{Edges: fleet}, by); err != nil {
			t.Fatal(err)
		}
	}

	abort, amendment := rollout("green", "blue", 1), rollout("green", "blue", 1)
	abort.GetRollout().Abort, amendment.Amend = true, true
	for _, req := range []*fleetv1.OverrideRequest{abort, amendment} {
		_, err := overrides.Next(req, o, choice.Fleet{Edges: fleet}, by)
		if err == nil || !strings.Contains(err.Error(), "blue is being removed") || strings.Contains(err.Error(), "--to") {
			t.Errorf("%v: got %v, want no advice to go back", req, err)
		}
	}
}

func TestAbortStaysOneAtANewRate(t *testing.T) {
	fleet := []*fleetv1.Edge{edge("a", "blue"), edge("b", "green")}
	abort := rollout("green", "blue", 1)
	abort.GetRollout().Abort = true

	var latest *fleetv1.Overrides
	for i, step := range []struct {
		req   *fleetv1.OverrideRequest
		abort bool
	}{
		{rollout("blue", "green", 1), false},
		{pause(true), false},
		{abort, true},
		{rollout("green", "blue", 500), true},
		{rollout("blue", "green", 1), false},
	} {
		next, err := overrides.Next(step.req, latest, choice.Fleet{Edges: fleet}, by)
		if err != nil || next.GetRollout().GetAbort() != step.abort {
			t.Fatalf("step %d: got %v and %v, want abort %v", i, next, err, step.abort)
		}
		latest = next
	}
}

func TestOnlyAnAbortGoesToAGroupThatRunsWithoutReporting(t *testing.T) {
	green := []*fleetv1.Edge{edge("a", "green")}
	latest := &fleetv1.Overrides{Seq: 1, Instance: "p", Rollout: &fleetv1.Rollout{From: "blue", To: "green", Rate: 1}}

	for name, c := range map[string]struct {
		known    choice.Fleet
		abort    bool
		accepted bool
	}{
		"blue is silent":          {choice.Fleet{Edges: green, Silent: []string{"blue"}}, true, true},
		"an edge was never heard": {choice.Fleet{Edges: green, Incomplete: true}, true, true},
		"another group is silent": {choice.Fleet{Edges: green, Silent: []string{"red"}}, true, false},
		"blue has stopped":        {choice.Fleet{Edges: green}, true, false},
		"a plain rollout":         {choice.Fleet{Edges: green, Silent: []string{"blue"}}, false, false},
	} {
		req := rollout("green", "blue", 1)
		req.GetRollout().Abort = c.abort

		next, err := overrides.Next(req, latest, c.known, by)
		accepted := err == nil && choice.Of(next).GetChosen() == "blue"
		if accepted != c.accepted {
			t.Errorf("%s: got %v and %v, want that blue is chosen: %t", name, next, err, c.accepted)
		}
	}
}
