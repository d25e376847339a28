package rebalance

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	"github.com/skein-mesh/skein/internal/choice"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// trial decides from snapshots when a canary has its verdict. It does no I/O. Its watch is nil until presence has
// confirmed the canary. A canary has the size 0 if the source had no clients at its start; see [size].
type trial struct{ *watch }

func (t *trial) canary() *fleetv1.Canary { return t.stored.GetRollout().GetCanary() }

// seq returns the sequence number of the overrides that contain the canary, or 0 if presence has not confirmed them.
func (t *trial) seq() uint64 {
	if t.watch == nil {
		return 0
	}
	return t.stored.GetSeq()
}

// verdict is empty if presence has not confirmed the canary.
func (t *trial) verdict() verdict {
	if t.watch == nil {
		return verdict{}
	}
	return t.evidence.verdict(true)
}

// next returns the update of a canary.
func (t *trial) next(s snapshot) output.Update {
	if u, ours := t.observe(s); !ours {
		return u
	}

	rollout := s.status.GetOverrides().GetRollout()
	if choice.Canary(rollout).GetId() != t.canary().GetId() {
		view := newOverrides(s.status.GetOverrides())
		return output.Update{Line: "In effect now: " + view.String(), View: view, Done: true, Failure: errChanged}
	}

	t.unsure = time.Time{} // The planner has the canary, which ends the wait that observe may have begun.
	planned := s.status.GetCanary()
	over := planned.GetId() == t.canary().GetId() && !planned.GetMoving()
	if over {
		t.evidence.movesOver = cmp.Or(t.evidence.movesOver, s.at)
	}

	v := t.evidence.verdict(true)
	crashed, _ := t.evidence.crashes()
	keepsFailing := t.keepsFailing(v, s.at)
	watch := t.watchTime(v, s)
	watched := over && s.at.Sub(t.evidence.movesOver) >= watch

	view := t.progress.update(rollout, s.edges, s.status, s.at)
	u := output.Update{Line: t.line(v, view.Gates, over, watch), View: view}
	u.Done = watched || keepsFailing || crashed != ""
	if u.Done {
		u.Failure = t.judge(v, s)
		view.Verdict = v.passed(u.Failure)
		u.Failure = v.explain(u.Failure)
		u.View = view
	}
	return u
}

// watchTime returns how long a canary waits after its moves. It is short if the canary cannot pass any more.
func (t *trial) watchTime(v verdict, s snapshot) time.Duration {
	paused := s.status.GetCanary().GetStopped() == choice.RebalancingPaused

	// A presence instance that has just started lacks the reports of healthy edges too.
	target := s.of(t.to())
	stopped := len(target) > 0 && !slices.ContainsFunc(target, isReady)

	if v.Accepted == 0 || paused || stopped {
		return afterMoves
	}
	return choice.LongestWatch
}

// judge returns why the canary has failed, or nil. It passes only on evidence.
func (t *trial) judge(v verdict, s snapshot) error {
	crashed, _ := t.evidence.crashes()
	switch {
	case crashed != "":
		return fmt.Errorf("edge %s of %s has crashed, or has stopped reporting; see its log", crashed, t.to())
	case v.failed():
		return errors.New(v.reason())
	}

	if doubt := cmp.Or(t.doubtAboutEdges(s), t.doubtAboutClients(v, s)); doubt != "" {
		return fmt.Errorf("it could not tell whether %s works, because %s", t.to(), doubt)
	}
	return nil
}

// doubtAboutEdges returns why the counts of the edges may not describe the fleet as it is now, or "".
func (t *trial) doubtAboutEdges(s snapshot) string {
	// An edge of the target that does not report may have rejected clients. If the source seemed to be empty, an edge
	// of the source that does not report may have all its clients.
	silent := t.unheardIn(t.to(), s)
	if t.canary().GetClients() == 0 {
		silent = cmp.Or(silent, t.unheardIn(t.from(), s))
	}

	switch {
	case silent != "":
		return silent + "; see: skein doctor"
	case !slices.ContainsFunc(s.of(t.to()), isReady):
		return "none of its edges is ready any more; see their logs"
	}
	return ""
}

// doubtAboutClients returns why the clients of the canary have not shown that the target works, or "".
func (t *trial) doubtAboutClients(v verdict, s snapshot) string {
	// If the moves were prevented, an arrival may be only a tester or a probe, which sends no origin or token.
	planned := s.status.GetCanary()
	prevented := planned == nil || planned.GetStopped() != ""

	// The reports at the start lack the clients that were reconnecting, as after an abort.
	hasClients := func(e *fleetv1.Edge) bool { return e.GetConnections() > 0 }
	overlooked := slices.ContainsFunc(s.of(t.from()), hasClients) && !v.hasArrivals()

	switch {
	case planned.GetStopped() == choice.RebalancingPaused:
		return "an operator has paused rebalancing during its moves; run skein rebalance resume, and repeat the canary"
	case v.joinsAreUnknown:
		return "both groups reject many joins, and " + t.from() + " does not report of how many clients; " +
			"if these rejections are normal, deploy without --canary"
	case t.canary().GetClients() == 0 && overlooked:
		return t.from() + " has got its clients only after the start; repeat the canary"
	case t.canary().GetClients() == 0 && v.Channels == 0:
		return t.from() + " has no clients; connect some first, or deploy without --canary"
	case t.canary().GetClients() == 0:
		return ""
	case v.Moved == 0 && (prevented || v.Accepted == 0):
		stopped := cmp.Or(planned.GetStopped(), "see: skein rebalance status")
		return fmt.Sprintf("no client has moved (%s); repeat the canary", stopped)
	case v.hasArrivals():
		return ""
	case v.Accepted > 0:
		return "none of its clients has joined a topic; check your handlers"
	case planned.GetStopped() != "":
		return fmt.Sprintf("it has accepted no connection (%s); repeat the canary", planned.GetStopped())
	default:
		return fmt.Sprintf("it has accepted no connection after %s. Hidden tabs do not reconnect, "+
			"so try more clients, and check that your load balancer follows the weights", output.Counted(v.Moved, "move"))
	}
}

func (t *trial) opening() string {
	return fmt.Sprintf("The canary moves %s from %s to %s.", choice.Share(t.canary()), t.from(), t.to())
}

func (t *trial) line(v verdict, gates []string, over bool, watch time.Duration) string {
	line := fmt.Sprintf("%d of %d moved, and %s has accepted %s", v.Moved, t.canary().GetClients(), t.to(),
		output.Counted(v.Accepted, "connection"))
	switch {
	case len(gates) > 0 && !over:
		line += ", waits for: " + strings.Join(gates, ", ")
	case over && watch > afterMoves:
		line += fmt.Sprintf(", which the canary watches for %s", watch)
	}
	return line
}

// closing returns the last lines of a canary that has passed.
func (t *trial) closing() []string {
	v := t.evidence.verdict(true)
	return append(v.details(),
		"The canary has passed: "+v.achievement()+".",
		"A canary cannot see faults that need more load or hit few clients. Only skein verify sees lost broadcasts.",
		fmt.Sprintf("The rollout is paused. Continue with: skein rollout --from %s --to %s --continue", t.from(), t.to()),
	)
}
