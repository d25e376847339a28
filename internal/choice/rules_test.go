package choice

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

var start = time.Unix(1_800_000_000, 0)

// describe returns a choice in the form "settled blue".
func describe(c *fleetv1.Choice) string {
	return strings.TrimSpace(string(StateOf(c)) + " " + c.GetChosen())
}

// stored returns overrides with a choice between blue and green.
func stored(state State, chosen string) *fleetv1.Overrides {
	o := &fleetv1.Overrides{Seq: 7, Instance: "p1"}
	if state != Open {
		waiting := map[string]string{Blue: Green, Green: Blue}[chosen]
		Store(o, &fleetv1.Choice{Chosen: chosen, Waiting: waiting, Abortable: state == Abortable})
	}
	if state == Abortable {
		o.Rollout = &fleetv1.Rollout{From: o.GetChoice().GetWaiting(), To: chosen, Rate: 1}
	}
	return o
}

// edges returns ready edges from words such as "blue:60", with the group and its clients.
func edges(words ...string) Fleet {
	var f Fleet
	for _, word := range words {
		e := &fleetv1.Edge{State: fleetv1.EdgeState_EDGE_STATE_READY}
		var clients string
		e.Group, clients, _ = strings.Cut(word, ":")
		fmt.Sscan(clients, &e.Connections)
		f.Edges = append(f.Edges, e)
	}
	return f
}

// watched is a watch with the overrides that it changes.
type watched struct {
	Watch
	overrides *fleetv1.Overrides
	now       time.Time
}

func (w *watched) see(f Fleet, seconds int) *watched {
	for range seconds {
		w.now = w.now.Add(time.Second)
		if c := w.Step(w.overrides, f, w.now); c != nil {
			Store(w.overrides, c)
		}
	}
	return w
}

func watching(o *fleetv1.Overrides) *watched { return &watched{overrides: o, now: start} }

func ended(gone string, paused bool) *fleetv1.EndedRollout {
	return &fleetv1.EndedRollout{Rollout: &fleetv1.Rollout{From: Green, To: Blue, Paused: paused}, Gone: gone}
}

// causes make each event happen in the way that presence does. Blue is chosen unless the state is open, and green is
// the group that an event names.
var causes = map[Event]func(o *fleetv1.Overrides) *fleetv1.Choice{
	RanAlone: func(o *fleetv1.Overrides) *fleetv1.Choice { return Of(watching(o).see(edges(Green), 3).overrides) },
	RolloutBegins: func(o *fleetv1.Overrides) *fleetv1.Choice {
		c, _ := Request(Of(o), &fleetv1.Rollout{From: Blue, To: Green}, true, start)
		return c
	},
	Aborted: func(o *fleetv1.Overrides) *fleetv1.Choice {
		c, _ := Request(Of(o), &fleetv1.Rollout{From: Blue, To: Green, Abort: true}, true, start)
		return c
	},
	SourceGone:  func(o *fleetv1.Overrides) *fleetv1.Choice { return End(Of(o), ended(Green, false), false, start) },
	TargetGone:  func(o *fleetv1.Overrides) *fleetv1.Choice { return End(Of(o), ended(Blue, false), true, start) },
	Retired:     func(o *fleetv1.Overrides) *fleetv1.Choice { return Retire(Of(o), start) },
	GoneInPause: func(o *fleetv1.Overrides) *fleetv1.Choice { return End(Of(o), ended(Green, true), false, start) },
	ChosenAbsent: func(o *fleetv1.Overrides) *fleetv1.Choice {
		if Of(o) == nil {
			return nil // no group is chosen, so none can be absent
		}
		return Of(watching(o).see(edges(Green), 61).overrides)
	},
	BothAbsent: func(o *fleetv1.Overrides) *fleetv1.Choice { return Of(watching(o).see(edges("east"), 61).overrides) },
}

func TestEachEventFollowsTheRulesInEachState(t *testing.T) {
	chosenBy := map[Outcome]string{Named: Green, Same: Blue, Swapped: Green, Nobody: ""}

	for _, state := range []State{Open, Abortable, Settled} {
		for event, cause := range causes {
			want := describe(Of(stored(state, Blue)))
			for _, r := range Rules() {
				if r.Event == event && (r.State == state || r.State == anyState) {
					want = strings.TrimSpace(string(r.Next) + " " + chosenBy[r.Chosen])
				}
			}

			if got := describe(cause(stored(state, Blue))); got != want {
				t.Errorf("%s: %s Got %q, want %q", state, event, got, want)
			}
		}
	}

	for _, r := range Rules() {
		if causes[r.Event] == nil {
			t.Errorf("no test causes: %s", r.Event)
		}
	}
}

func TestManualHasTheRules(t *testing.T) {
	page, err := os.ReadFile("../../docs/blue-green.md")
	if err != nil {
		t.Fatal(err)
	}

	table := "| state | event | chosen afterwards | next state |\n|---|---|---|---|\n"
	for _, r := range Rules() {
		table += fmt.Sprintf("| %s | %s | %s | %s |\n", r.State, r.Event, r.Chosen, r.Next)
	}
	if !strings.Contains(string(page), "\n\n"+table+"\n") {
		t.Errorf("docs/blue-green.md lacks this table:\n%s", table)
	}
}

func TestWatch(t *testing.T) {
	open := func() *watched { return watching(stored(Open, "")) }
	blue := func() *watched { return watching(stored(Settled, Blue)) }
	blueSilent, unsure := edges(Green), edges(Green)
	blueSilent.Silent = []string{Blue}
	unsure.Incomplete = true
	blueDrained := edges(Blue, Green)
	blueDrained.Edges[0].State = fleetv1.EdgeState_EDGE_STATE_DRAINING

	for _, c := range []struct {
		name, want string
		got        *watched
	}{
		{"no groups", "open", open().see(edges(":9"), 100)},
		{"zones", "open", open().see(edges("east"), 9).see(edges("east", "west"), 100)},
		{"both start together", "open", open().see(edges(Blue), 2).see(edges("blue:99", Green), 100)},
		{"blue beside a third group", "settled blue", open().see(edges("blue:9", "eu:90"), 3)},
		{"green waits beside a third group", "open", open().see(edges("v1:90", Green), 100)},
		{"green starts beside unnamed edges", "settled blue", open().see(edges(""), 9).see(edges("", Green), 100)},
		{"these get their name at once", "settled blue", open().see(edges(""), 9).see(edges(Blue, Green), 1)},
		{
			"unnamed edges become green", "settled green",
			open().see(edges(""), 9).see(edges("", Green), 9).see(edges(Green), 61),
		},
		{"unnamed edges have always run beside green", "open", open().see(edges(":5", "green:5"), 100)},
		{"blue may be among the unheard edges", "open", open().see(unsure, 100)},
		{"blue stays drained", "settled green", blue().see(blueDrained, 61)},
		{"blue returns in time", "settled blue", blue().see(edges(Green), 59).see(edges(Blue, Green), 100)},
		{"blue cannot reach presence", "settled blue", blue().see(blueSilent, 100).see(edges(Green), 50)},
		{"presence cannot reach a router", "settled blue", blue().see(unsure, 100).see(edges(Green), 50)},
		{"no edge runs", "settled blue", blue().see(edges(), 100).see(edges(Green), 50)},
		{"clients do not make a choice", "open", open().see(edges("blue:1", "green:99"), 9)},
		{"clients do not overrule a stored choice", "settled blue", blue().see(edges(Blue, "green:99"), 9)},
	} {
		if got := describe(Of(c.got.overrides)); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestOverridesWithoutACurrentChoiceImplyOne(t *testing.T) {
	toGreen := &fleetv1.Rollout{From: Blue, To: Green, Rate: 1}
	ended := func(gone string) *fleetv1.Overrides { // with the choice of an earlier seq
		return &fleetv1.Overrides{
			Seq: 8, Choice: stored(Abortable, Green).GetChoice(),
			EndedRollout: &fleetv1.EndedRollout{Rollout: toGreen, Gone: gone},
		}
	}
	abort := &fleetv1.Rollout{From: Green, To: Blue, Rate: 1, Abort: true}

	for _, c := range []struct {
		name      string
		overrides *fleetv1.Overrides
		want      string
	}{
		{"a pause", &fleetv1.Overrides{Seq: 8, Paused: true}, "open"},
		{"a rollout", &fleetv1.Overrides{Seq: 8, Rollout: toGreen}, "abortable green"},
		{"an abort", &fleetv1.Overrides{Seq: 8, Rollout: abort}, "settled blue"},
		{"blue has gone", ended(Blue), "settled green"},
		{"green has gone", ended(Green), "settled blue"},
	} {
		if got := describe(Of(c.overrides)); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestRefusedAbortNamesTheExplicitRollout(t *testing.T) {
	aborted := stored(Settled, Blue)
	aborted.Rollout = &fleetv1.Rollout{From: Green, To: Blue, Abort: true}
	blueRemoved := stored(Settled, Green)
	blueRemoved.EndedRollout = &fleetv1.EndedRollout{Rollout: &fleetv1.Rollout{From: Blue, To: Green}, Gone: Blue}

	for want, o := range map[string]*fleetv1.Overrides{
		"there is no rollout; start one with: skein rollout --from GROUP --to GROUP": nil,
		"there is no rollout, and blue gets the new clients; " +
			"to move all clients to blue, run: skein rollout --from green --to blue": stored(Settled, Blue),
		"the rollout to green is already aborted, and blue gets the new clients; " +
			"to move all clients to green, run: skein rollout --from blue --to green": aborted,
		"the rollout from blue to green ended when no blue edge was left, and green gets the new clients; " +
			"to move all clients to blue, run: skein rollout --from green --to blue": blueRemoved,
	} {
		if _, err := Abort(o); err == nil || err.Error() != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestInstancesAgreeOnDifferentChoicesWithOneVersion(t *testing.T) {
	a, b := stored(Settled, Blue), stored(Settled, Green)
	if Later(a, b) != Later(b, a) {
		t.Error("each side keeps its own choice")
	}

	a.Choice.Since, b.Choice.Since = timestamppb.New(start), timestamppb.New(start.Add(time.Hour))
	if Later(a, b) != a || Later(b, a) != a {
		t.Error("an instance that has not known the choice replaces it")
	}
}

func TestRolloutFromAThirdGroupKeepsAWaitingGroupThatRuns(t *testing.T) {
	o := stored(Settled, Blue)
	o.Rollout = &fleetv1.Rollout{From: "canary", To: Blue}

	c, _ := Request(Of(o), o.GetRollout(), true, start)
	Store(o, c)
	if _, err := Abort(o); err == nil || !Waits(o, Green) || !Waits(o, "canary") {
		t.Errorf("got %v and the error %v, want that green and canary wait, and no abort", c, err)
	}

	if c, _ = Request(Of(o), o.GetRollout(), false, start); c.GetWaiting() != "canary" || !c.GetAbortable() {
		t.Errorf("without green edges, got %v, want an ordinary rollout", c)
	}
}
