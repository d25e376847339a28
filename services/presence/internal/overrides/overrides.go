// Package overrides computes the overrides of operators, such as pauses, drains and
// rollouts. It does no I/O.
//
// All overrides are in one small message with a sequence number and the id of the
// instance that changed it. Edges and instances exchange the latest version that they
// have, so all of them converge to the same version.
package overrides

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/skein-mesh/skein/internal/choice"
	"github.com/skein-mesh/skein/internal/cluster"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// Limits for overrides from the network.
const (
	MaxDrains = 10_000
	MaxRate   = 1e6     // moves per second
	maxSeq    = 1 << 53 // far above any real number
	maxAuthor = 255     // bytes
)

// keptDrains is the number of drains above which drains of edges without reports are
// removed. Below it they are kept, because the same process may report again.
const keptDrains = 100

// Kind classifies an error.
type Kind int

// The kinds.
const (
	Invalid Kind = iota // the request can never be accepted
	Unknown             // the request contains an unknown edge or group
	Refused             // the current state of the fleet does not allow the request
)

// Error is the reason why a request of an operator was rejected.
type Error struct {
	Kind Kind
	Text string
}

// Error implements error.
func (e *Error) Error() string { return e.Text }

func wrong(kind Kind, format string, args ...any) error {
	return &Error{kind, fmt.Sprintf(format, args...)}
}

// Check validates overrides from the network. Empty overrides are valid.
func Check(o *fleetv1.Overrides) error {
	if proto.Size(o) == 0 {
		return nil
	}

	if o.GetSeq() == 0 || o.GetSeq() > maxSeq {
		return fmt.Errorf("overrides: seq %d is not between 1 and %d", o.GetSeq(), uint64(maxSeq))
	}
	if err := cluster.CheckID(o.GetInstance()); err != nil {
		return fmt.Errorf("overrides: instance: %w", err)
	}
	if len(o.GetDrains()) > MaxDrains {
		return fmt.Errorf("overrides: %d drains exceed the maximum of %d", len(o.GetDrains()), MaxDrains)
	}
	if max(len(o.GetAuthor()), len(o.GetPausedBy())) > maxAuthor {
		return fmt.Errorf("overrides: the author is longer than %d bytes", maxAuthor)
	}

	for _, d := range o.GetDrains() {
		if err := cluster.CheckID(d.GetEdge()); err != nil {
			return fmt.Errorf("overrides: drain: %w", err)
		}
		if d.GetIncarnation() == 0 {
			return fmt.Errorf("overrides: the drain of %s has no incarnation", d.GetEdge())
		}
	}

	if ended := o.GetEndedRollout(); ended != nil {
		if err := cmp.Or(checkRollout(ended.GetRollout()), cluster.CheckID(ended.GetGone())); err != nil {
			return fmt.Errorf("overrides: ended rollout: %w", err)
		}
	}
	if c := o.GetChoice(); c.GetChosen() != "" || c.GetWaiting() != "" {
		if err := cmp.Or(cluster.CheckID(c.GetChosen()), cluster.CheckID(c.GetWaiting())); err != nil {
			return fmt.Errorf("overrides: choice: %w", err)
		}
	}

	if err := checkVerdict(o.GetVerdict()); err != nil {
		return fmt.Errorf("overrides: %w", err)
	}

	if o.GetRollout() == nil {
		return nil
	}
	return checkRollout(o.GetRollout())
}

// checkRollout returns an error if a rollout can never be valid.
func checkRollout(r *fleetv1.Rollout) error {
	for _, end := range [][2]string{{"from", r.GetFrom()}, {"to", r.GetTo()}} {
		if err := cluster.CheckID(end[1]); err != nil {
			return fmt.Errorf("rollout: %s must be the name of a group: %w", end[0], err)
		}
	}

	switch rate := r.GetRate(); {
	case r.GetFrom() == r.GetTo():
		return fmt.Errorf("rollout: from and to are the same group, %q", r.GetFrom())
	case math.IsNaN(rate) || rate <= 0 || rate > MaxRate:
		return fmt.Errorf("rollout: rate must be more than 0 and at most %g moves per second, got %v", float64(MaxRate), rate)
	}
	return checkCanary(r.GetCanary())
}

// Change describes who changes the overrides.
type Change struct {
	Instance string // id of the instance that received the request
	Author   string // name of the operator, and its address
	At       time.Time
}

// Next applies a request to the latest overrides and returns the new version. If the request changes nothing, Next
// returns latest. An error is an [*Error]. The arguments are not changed.
func Next(req *fleetv1.OverrideRequest, latest *fleetv1.Overrides, known choice.Fleet, by Change) (*fleetv1.Overrides, error) {
	if latest.GetSeq() >= maxSeq {
		return nil, wrong(Refused, "no further change is possible: the maximum sequence number is reached")
	}

	edges := known.Edges
	next := &fleetv1.Overrides{
		Seq: latest.GetSeq() + 1, Instance: by.Instance, Author: strings.ToValidUTF8(by.Author[:min(len(by.Author), maxAuthor)], ""), Changed: timestamppb.New(by.At),
		Paused: latest.GetPaused(), Rollout: latest.GetRollout(), Drains: current(latest.GetDrains(), edges),
		EndedRollout: latest.GetEndedRollout(), Choice: latest.GetChoice(), Verdict: keptVerdict(req, latest),
	}

	// The methods of f change next. Those for a rollout also return which group is chosen afterwards.
	chosen := choice.Stored(latest)
	f := fleet{edges, known.MayRunUnheard, next}
	var err error
	switch c := req.GetChange().(type) {
	case *fleetv1.OverrideRequest_Paused:
		next.Paused = c.Paused
	case *fleetv1.OverrideRequest_Rollout:
		if req.GetAmend() && !canAmend(c.Rollout, latest) {
			return nil, hasEnded(c.Rollout, latest)
		}
		chosen, err = f.rollout(requested(req, latest, edges), latest, by.At)
	case *fleetv1.OverrideRequest_Drain:
		err = f.drain(c.Drain)
	case *fleetv1.OverrideRequest_Undrain:
		err = f.undrain(c.Undrain)
	case *fleetv1.OverrideRequest_Retire:
		chosen, err = f.retire(c.Retire, latest, by.At)
	default: // the request has no change, so it must have a verdict on the rollout
		err = admitVerdict(req.GetVerdict(), latest)
	}
	if err == nil {
		err = f.judge(req.GetVerdict(), by.At)
	}

	switch {
	case err != nil:
		return nil, err
	case unchanged(next, latest): // the choice changes only together with the rollout
		return latest, nil
	}

	choice.Store(next, chosen)
	if next.GetPaused() {
		next.PausedBy = latest.GetPausedBy()
		next.PausedSince = latest.GetPausedSince()
		if !latest.GetPaused() {
			next.PausedBy = next.GetAuthor()
			next.PausedSince = next.GetChanged()
		}
	}
	return next, nil
}

// unchanged compares overrides without their version and author.
func unchanged(next, latest *fleetv1.Overrides) bool {
	next = proto.CloneOf(next)
	next.Seq = latest.GetSeq()
	next.Instance = latest.GetInstance()
	next.Author = latest.GetAuthor()
	next.Changed = latest.GetChanged()
	next.PausedBy = latest.GetPausedBy()
	next.PausedSince = latest.GetPausedSince()

	if latest == nil {
		latest = &fleetv1.Overrides{}
	}
	return proto.Equal(next, latest)
}

// current returns the drains that still apply to an edge.
func current(drains []*fleetv1.Drain, edges []*fleetv1.Edge) []*fleetv1.Drain {
	there := map[string]uint64{}
	for _, e := range edges {
		there[e.GetId()] = e.GetIncarnation()
	}

	var kept []*fleetv1.Drain
	for _, d := range drains {
		incarnation, known := there[d.GetEdge()]
		restarted := known && incarnation > d.GetIncarnation()
		surplus := !known && len(drains) > keptDrains
		if restarted || surplus {
			continue
		}
		kept = append(kept, d)
	}
	return kept
}

// fleet contains the edges and the overrides that Next changes.
type fleet struct {
	edges         []*fleetv1.Edge
	mayRunUnheard func(group string) bool
	overrides     *fleetv1.Overrides
}

func (f fleet) drain(id string) error {
	at := slices.IndexFunc(f.edges, func(e *fleetv1.Edge) bool { return e.GetId() == id })
	if at < 0 {
		return wrong(Unknown, "edge %q is unknown", id)
	}

	e := f.edges[at]
	f.overrides.Drains = slices.DeleteFunc(f.overrides.GetDrains(), func(d *fleetv1.Drain) bool {
		return d.GetEdge() == id && d.GetIncarnation() != e.GetIncarnation() // larger if the clock of the edge was ahead
	})

	served := f.serves(e)
	if !f.drained(id) {
		f.overrides.Drains = append(f.overrides.Drains, &fleetv1.Drain{Edge: id, Incarnation: e.GetIncarnation()})
	}

	switch {
	case len(f.overrides.GetDrains()) > MaxDrains:
		return wrong(Refused, "maximum of %d drained edges reached", MaxDrains)
	case served && !slices.ContainsFunc(f.edges, f.serves):
		return wrong(Refused, "%s is the last serving edge; start another edge first", id)
	}
	return nil
}

func (f fleet) undrain(id string) error {
	if !f.drained(id) {
		return wrong(Unknown, "edge %q has no drain to cancel", id)
	}
	f.overrides.Drains = slices.DeleteFunc(f.overrides.GetDrains(), func(d *fleetv1.Drain) bool { return d.GetEdge() == id })
	return nil
}

func (f fleet) drained(id string) bool {
	return slices.ContainsFunc(f.overrides.GetDrains(), func(d *fleetv1.Drain) bool { return d.GetEdge() == id })
}

// serves reports whether an edge accepts clients and is neither drained nor replaced by a
// rollout.
func (f fleet) serves(e *fleetv1.Edge) bool {
	r := f.overrides.GetRollout()
	replaced := r != nil && f.groupOf(e) == r.GetFrom()
	return e.GetState() == fleetv1.EdgeState_EDGE_STATE_READY && !f.drained(e.GetId()) && !replaced
}

// Holds reports whether the overrides already contain the requested change.
func Holds(req *fleetv1.OverrideRequest, o *fleetv1.Overrides) bool {
	switch c := req.GetChange().(type) {
	case *fleetv1.OverrideRequest_Paused:
		return o.GetPaused() == c.Paused
	case *fleetv1.OverrideRequest_Rollout:
		wanted := requested(req, o, nil)
		wanted.Ungrouped = o.GetRollout().GetUngrouped()
		wanted.Retired = o.GetRollout().GetRetired()
		return proto.Equal(o.GetRollout(), wanted)
	case *fleetv1.OverrideRequest_Drain:
		return fleet{overrides: o}.drained(c.Drain)
	case *fleetv1.OverrideRequest_Undrain:
		return !fleet{overrides: o}.drained(c.Undrain)
	case *fleetv1.OverrideRequest_Retire:
		return !choice.Of(o).GetAbortable() && choice.Of(o).GetChosen() != c.Retire
	}
	return admitVerdict(req.GetVerdict(), o) == nil && o.GetVerdict().GetResult() == req.GetVerdict().GetResult()
}

// Kept returns the number of edges that report these overrides or newer ones.
func Kept(o *fleetv1.Overrides, edges []*fleetv1.Edge) int {
	n := 0
	for _, e := range edges {
		if choice.Compare(e.GetOverrides(), o) >= 0 {
			n++
		}
	}
	return n
}
