package rebalance

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	"github.com/skein-mesh/skein/internal/choice"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	"github.com/skein-mesh/skein/services/presence/balance"
)

// rolledView is the progress of a rollout.
type rolledView struct {
	rolloutView

	Moved        uint64          `json:"moved"`        // since the first update
	There        uint64          `json:"there"`        // connections of the new group
	Left         uint64          `json:"left"`         // connections of the old group
	Reconnecting uint64          `json:"reconnecting"` // clients that were moved and have not reconnected
	PerSec       float64         `json:"moves_per_second"`
	Seconds      *output.Seconds `json:"seconds_left"` // null if no client moves
	Gates        []string        `json:"gates"`
	Doubt        string          `json:"doubt,omitempty"`   // why the old group may have more connections than Left
	Verdict      *verdict        `json:"verdict,omitempty"` // only in the last update

	holdup    string // what an edge of the old group waits for
	advice    string // how to go on, if the rollout is paused for a canary
	abortable bool
	emptied   bool // as far as the reports show, the old group has no connections
	ready     bool // the new group has a ready edge
}

// tracker stores earlier states of a rollout to compute its rate.
type tracker struct {
	first, last *part     // the old group's totals in the first update, and when the rate was last measured
	at          time.Time // the time of last
	rate        float64   // moves per second
	total       uint64    // the peak number of connections of both groups together
	empty       int       // consecutive updates in which the old group had no connection

	held map[string]uint64 // connections in the last report of each edge of the old group, by id
}

// update returns the progress of a rollout.
func (t *tracker) update(rollout *fleetv1.Rollout, edges []*fleetv1.Edge, s *fleetv1.Status, now time.Time) rolledView {
	r := newRollout(rollout)
	from, to := part{}, part{}
	for _, p := range parts(edges, (*fleetv1.Edge).GetGroup) {
		switch p.Name {
		case r.From:
			from = p
		case r.To:
			to = p
		}
	}

	t.measure(from, now)
	view := rolledView{rolloutView: *r, There: to.Connections, Left: from.Connections, PerSec: t.rate, Gates: []string{}}
	view.abortable = choice.Of(s.GetOverrides()).GetAbortable()
	view.ready = to.Ready > 0
	view.holdup = holdup(snapshot{edges: edges}.of(r.From))
	view.advice = choice.CanaryAdvice(choice.Describe(s, edges, now))

	t.total = max(t.total, from.Connections+to.Connections)
	view.Reconnecting = t.total - from.Connections - to.Connections
	if from.Moved > t.first.Moved {
		view.Moved = from.Moved - t.first.Moved
	}
	if t.rate > 0 {
		view.Seconds = new(output.Seconds(float64(from.Connections) / t.rate))
	}

	view.Doubt = t.unheard(edges, r.From)
	view.emptied = t.emptied(from)
	for _, g := range s.GetGates() {
		view.Gates = append(view.Gates, g.GetName())
		if g.GetName() == balance.GateMembership { // the planner knows whether a missing edge's clients have returned
			view.Doubt = g.GetReason()
			view.emptied = false
		}
	}
	return view
}

// unheard names an edge of the group that stopped reporting while it served clients, or returns "".
func (t *tracker) unheard(edges []*fleetv1.Edge, group string) string {
	if t.held == nil {
		t.held = map[string]uint64{}
	}

	missing := maps.Clone(t.held)
	for _, e := range edges {
		delete(missing, e.GetId())
		delete(t.held, e.GetId())
		serves := e.GetState() == fleetv1.EdgeState_EDGE_STATE_READY && e.GetConnections() > 0
		if e.GetGroup() == group && serves {
			t.held[e.GetId()] = e.GetConnections()
		}
	}

	if len(missing) == 0 {
		return ""
	}
	id := slices.Min(slices.Collect(maps.Keys(missing)))
	return fmt.Sprintf("%s stopped reporting with %s", id, output.Counted(missing[id], "connection"))
}

// emptied reports whether the group has lost all its connections: its edges report
// none, or have stopped.
func (t *tracker) emptied(from part) bool {
	if from.Connections > 0 {
		t.empty = 0
		return false
	}

	t.empty++
	allReport := from.Edges > 0 && from.Edges >= t.first.Edges
	return allReport || t.empty >= confirmations
}

// measure measures how fast a group loses connections. Edges report every second.
func (t *tracker) measure(from part, now time.Time) {
	switch {
	case t.first == nil:
		t.first, t.last, t.at = &from, &from, now
	case from.Moved != t.last.Moved || now.Sub(t.at) >= 2*time.Second:
		if took := now.Sub(t.at).Seconds(); took > 0 {
			t.rate = max(0, float64(from.Moved)-float64(t.last.Moved)) / took
		}
		t.last, t.at = &from, now
	}
}

// refilled reports whether the old group has more clients than its small remaining load-balancer weight explains.
func (v rolledView) refilled() bool {
	return v.Left > 0 && !choice.Unused(int(v.Left), int(v.There)) //nolint:gosec // bounded by presence
}

// barWidth is the width of the progress bar in characters.
const barWidth = 20

// line returns the progress bar of a rollout with its numbers.
func (v rolledView) line() string {
	if v.Left == 0 && v.Doubt != "" {
		return fmt.Sprintf("%s may have connections left, %s has %d: %s", v.From, v.To, v.There, v.Doubt)
	}
	if v.Left == 0 && v.Paused && v.abortable {
		return fmt.Sprintf("%s has no connections left, %s has %d, %s", v.From, v.To, v.There, v.pause())
	}
	if v.Left == 0 && !v.abortable {
		return fmt.Sprintf("%s has no connections left, %s has %d.", v.From, v.To, v.There)
	}
	if v.Left == 0 {
		const undo = "Undo the rollout with: skein rollout abort"
		return fmt.Sprintf("%s has no connections left, %s has %d. %s", v.From, v.To, v.There, undo)
	}

	share := float64(v.There+v.Reconnecting) / float64(v.There+v.Reconnecting+v.Left)
	filled := int(share * barWidth)
	done := fmt.Sprintf("%d moved", v.Moved)
	if v.Moved == 0 { // since this command started
		done = fmt.Sprintf("%d there", v.There)
	}
	text := fmt.Sprintf("%s to %s [%s%s] %3.0f%%  %s, %d left", v.From, v.To,
		strings.Repeat("#", filled), strings.Repeat("-", barWidth-filled), 100*share, done, v.Left)

	switch {
	case v.Paused:
		return text + ", " + v.pause()
	case v.Seconds != nil:
		text += fmt.Sprintf(", %.0f/s, about %s", v.PerSec, *v.Seconds)
	default:
		text += ", at most " + perSecond(v.Rate)
	}
	if len(v.Gates) > 0 {
		text += ", waits for: " + strings.Join(v.Gates, ", ")
	}
	if v.holdup != "" {
		text += "; " + v.holdup
	}
	return text
}

// pause ends the line of a paused rollout. After a canary, the next step depends on the verdict.
func (v rolledView) pause() string {
	if v.Canary == nil {
		return "paused; continue with: skein rollout resume"
	}
	return fmt.Sprintf("canary of %s; %s", v.Canary.share, v.advice)
}
