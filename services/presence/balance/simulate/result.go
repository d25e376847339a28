package simulate

import (
	"strings"
	"time"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// Result is the result of a simulation.
type Result struct {
	Scenario string `json:"scenario"`
	Strategy string `json:"strategy"`
	Policy   string `json:"policy"`
	Clients  int    `json:"clients"` // at the start

	Minimum int     `json:"minimum"` // minimum number of closed connections
	Moved   int     `json:"moved"`   // closed by rebalancing or by max-lifetime
	Drained int     `json:"drained"` // closed because their edge was draining
	Lost    int     `json:"lost"`    // closed because their edge crashed
	Ratio   float64 `json:"ratio"`   // moved, drained and lost, divided by minimum; 0 without a minimum

	PerClient      float64 `json:"per_client"`      // moved, drained and lost, divided by clients
	MaxPerClient   int     `json:"max_per_client"`  // maximum for one client
	Refused        int     `json:"refused"`         // connection attempts that all edges rejected
	NotReconnected int     `json:"not_reconnected"` // disconnected clients that are not connected at the end

	Peak     float64  `json:"peak"`             // highest load of an edge after the first event, as a multiple of the average
	Arrivals int      `json:"arrivals"`         // maximum number of new connections of one edge in a second
	Balanced *float64 `json:"balanced_seconds"` // time from the last event until all edges stayed within 5 % of their share; null if never
	Emptiest float64  `json:"emptiest"`         // load of the edge with the lowest load at the end, as a multiple of its share
	Fullest  float64  `json:"fullest"`          // load of the edge with the highest load at the end
	Seconds  float64  `json:"seconds"`          // simulated time

	Plans  []Plan  `json:"plans"`
	Events []Event `json:"events"`
	Series Series  `json:"series"`
}

// Plan is one rebalance run.
type Plan struct {
	Trigger   string  `json:"trigger"`
	Reason    string  `json:"reason"`
	Began     float64 `json:"began"` // in seconds of the simulation
	Ended     float64 `json:"ended"` // 0 if it has not ended
	Predicted uint64  `json:"predicted"`
	Moved     uint64  `json:"moved"`
	Outcome   string  `json:"outcome"`
}

// Event is an event of the simulation.
type Event struct {
	At   float64 `json:"at"` // in seconds of the simulation
	What string  `json:"what"`
}

// Series contains the connections of each edge for every second.
type Series struct {
	Edges  []string `json:"edges"`
	Counts [][]int  `json:"counts"` // for every second from 0, for each edge
	Marks  []Event  `json:"marks"`  // events of the scenario
}

// add appends the connections of all edges.
func (s *Series) add(w *world) {
	counts := make([]int, 0, len(w.edges))
	for i, e := range w.edges {
		if i >= len(s.Edges) {
			s.Edges = append(s.Edges, e.id)
			for j := range s.Counts {
				s.Counts[j] = append(s.Counts[j], 0)
			}
		}
		counts = append(counts, e.count)
	}
	s.Counts = append(s.Counts, counts)
}

func (w *world) result(s strategy) *Result {
	t, o := &w.tally, &w.options
	closes := t.moved + t.drained + t.lost
	r := &Result{
		Scenario: o.Scenario, Strategy: o.Strategy, Policy: o.Policy, Clients: t.began,
		Minimum: t.minimum, Moved: t.moved, Drained: t.drained, Lost: t.lost,
		Ratio: ratio(closes, t.minimum), PerClient: ratio(closes, t.began),
		MaxPerClient: t.maxPerClient, Refused: t.refused, NotReconnected: t.never, Peak: t.peak, Arrivals: t.arrivals,
		Seconds: w.now.Seconds(), Events: t.events, Series: t.series,
	}

	for _, a := range w.away {
		if !a.client.left {
			r.NotReconnected++
		}
	}

	if t.balancedSince >= 0 {
		seconds := max(0, t.balancedSince-t.lastEvent).Seconds()
		r.Balanced = &seconds
	}

	edges := w.serving()
	for i, share := range shares(edges, connected(edges)) {
		load := ratio(edges[i].count, share)
		if i == 0 || load < r.Emptiest {
			r.Emptiest = load
		}
		r.Fullest = max(r.Fullest, load)
	}

	if p := planned(s); p != nil {
		r.Plans = plans(p.history())
	}
	return r
}

func ratio(a, b int) float64 {
	if b == 0 {
		return 0
	}
	return float64(a) / float64(b)
}

func plans(records []*fleetv1.Record) []Plan {
	var all []Plan
	for _, r := range records {
		p := Plan{
			Trigger: strings.ToLower(strings.TrimPrefix(r.GetTrigger().String(), "TRIGGER_")), Reason: r.GetReason(),
			Began: r.GetBegan().AsTime().Sub(epoch()).Seconds(), Predicted: r.GetPredicted(), Moved: r.GetMoved(), Outcome: r.GetOutcome(),
		}
		if r.GetEnded() != nil {
			p.Ended = r.GetEnded().AsTime().Sub(epoch()).Seconds()
		}
		all = append(all, p)
	}
	return all
}

func phaseName(p fleetv1.Phase) string {
	return strings.ToLower(strings.TrimPrefix(p.String(), "PHASE_"))
}

// last returns the text of the last event.
func (t *tally) last() string {
	if len(t.events) == 0 {
		return ""
	}
	return t.events[len(t.events)-1].What
}

// BalancedAfter returns [Result.Balanced] as a duration; false means never.
func (r *Result) BalancedAfter() (time.Duration, bool) {
	if r.Balanced == nil {
		return 0, false
	}
	return time.Duration(*r.Balanced * float64(time.Second)), true
}
