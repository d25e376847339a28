package rebalance

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	"github.com/skein-mesh/skein/internal/choice"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// planView is a plan, as it is printed.
type planView struct {
	Needed  bool           `json:"needed"` // enough moves to start automatically
	Trigger string         `json:"trigger"`
	Reason  string         `json:"reason"`
	Moves   uint64         `json:"moves"`
	Rate    float64        `json:"rate"` // moves per second
	Seconds output.Seconds `json:"seconds"`
	Edges   []shareView    `json:"edges"`
	Gates   []gateView     `json:"gates"` // reasons to wait
}

type shareView struct {
	Group       string         `json:"group"       col:"group,optional"`
	Edge        string         `json:"edge"        col:"edge"`
	Version     string         `json:"version"`
	State       string         `json:"state"       col:"state"`
	Connections uint64         `json:"connections" col:"connections"`
	Target      uint64         `json:"target"      col:"target"`
	Moves       uint64         `json:"moves"       col:"moves"`
	Published   output.Percent `json:"published"   col:"weight"`      // that load balancers receive now
	Weight      output.Percent `json:"weight"      col:"next weight"` // that they should receive
	Reason      string         `json:"reason"      col:"reason"`
}

type gateView struct {
	Name   string `json:"name"`
	Reason string `json:"reason"`
}

func newPlan(p *fleetv1.Plan, gates []*fleetv1.Gate) planView {
	return planView{
		Needed: p.GetNeeded(), Trigger: output.Words(p.GetTrigger(), "TRIGGER_"), Reason: p.GetReason(), Moves: p.GetMoves(), Rate: p.GetRate(),
		Seconds: output.Seconds(p.GetDurationMs()) / 1000, Edges: newShares(p.GetShares()), Gates: newGates(gates),
	}
}

func newShares(shares []*fleetv1.Share) []shareView {
	views := make([]shareView, 0, len(shares))
	for _, s := range shares {
		views = append(views, shareView{
			s.GetGroup(), s.GetEdge(), s.GetVersion(), output.Words(s.GetState(), "EDGE_STATE_"),
			s.GetConnections(), s.GetTarget(), s.GetMoves(), output.Percent(s.GetPublished()), output.Percent(s.GetWeight()), s.GetReason(),
		})
	}
	return views
}

func newGates(gates []*fleetv1.Gate) []gateView {
	views := make([]gateView, 0, len(gates))
	for _, g := range gates {
		views = append(views, gateView{g.GetName(), g.GetReason()})
	}
	return views
}

// overridesView contains the overrides of operators.
type overridesView struct {
	Seq      uint64       `json:"seq"`
	Instance string       `json:"instance"`
	Paused   bool         `json:"paused"`
	Rollout  *rolloutView `json:"rollout"`
	Drains   []string     `json:"drains"`
}

type rolloutView struct {
	From   string  `json:"from"`
	To     string  `json:"to"`
	Rate   float64 `json:"rate"`
	Paused bool    `json:"paused"`

	Canary *canaryView `json:"canary,omitempty"`
}

// canaryView is the size of a canary.
type canaryView struct {
	Percent float64 `json:"percent,omitempty"` // missing if the operator has given a number of clients
	Clients uint64  `json:"clients"`

	share string
}

// newRollout returns nil for nil.
func newRollout(r *fleetv1.Rollout) *rolloutView {
	if r == nil {
		return nil
	}

	view := &rolloutView{From: r.GetFrom(), To: r.GetTo(), Rate: r.GetRate(), Paused: r.GetPaused()}
	if c := choice.Canary(r); c != nil {
		view.Canary = &canaryView{Percent: c.GetPercent(), Clients: c.GetClients(), share: choice.Share(c)}
	}
	return view
}

func newOverrides(o *fleetv1.Overrides) overridesView {
	view := overridesView{Seq: o.GetSeq(), Instance: o.GetInstance(), Paused: o.GetPaused(), Drains: []string{}}
	view.Rollout = newRollout(o.GetRollout())
	for _, d := range o.GetDrains() {
		view.Drains = append(view.Drains, d.GetEdge())
	}
	return view
}

// String returns the overrides in one line.
func (o overridesView) String() string {
	var parts []string
	if o.Paused {
		parts = append(parts, "paused")
	}
	if o.Rollout != nil {
		parts = append(parts, o.Rollout.String())
	}
	if len(o.Drains) > 0 {
		parts = append(parts, "drain "+strings.Join(o.Drains, ", "))
	}

	if len(parts) == 0 {
		return "none"
	}
	return strings.Join(parts, "; ")
}

// String is the rollout in a few words.
func (r rolloutView) String() string {
	text := fmt.Sprintf("rollout from %s to %s at %s", r.From, r.To, perSecond(r.Rate))
	if r.Paused {
		text += ", paused"
	}
	if r.Canary != nil {
		text += " for a canary of " + r.Canary.share
	}
	return text
}

func perSecond(rate float64) string { return strconv.FormatFloat(rate, 'f', -1, 64) + "/s" }

// text is the plan as a table, and its sum.
func (p planView) text() []any {
	text := []any{output.RowsOr(p.Edges, "No edges."), "", "To move: " + p.sum() + "."}
	if p.Moves > 0 && !p.Needed {
		text = append(text, "Move them anyway with: skein rebalance apply")
	}
	for _, g := range p.Gates {
		text = append(text, fmt.Sprintf("Waits for %s: %s", g.Name, g.Reason))
	}
	return text
}

func (p planView) sum() string {
	if p.Moves == 0 {
		return "nothing, " + cmp.Or(p.Reason, "the fleet is balanced")
	}

	total := uint64(0)
	for _, e := range p.Edges {
		total += e.Connections
	}

	rate := perSecond(math.Round(p.Rate*10) / 10)
	sum := fmt.Sprintf("%d of %s in about %s at %s", p.Moves, output.Counted(total, "connection"), p.Seconds, rate)
	if !p.Needed {
		sum += ", too few to start automatically"
	}
	return sum + ": " + cmp.Or(p.Reason, p.Trigger)
}
