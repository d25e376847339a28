package rebalance

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	"github.com/skein-mesh/skein/internal/choice"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// afterMoves is the time between the last move or arrival and a verdict. A rejected client tries again several times in
// it, and presence notices a crashed edge.
const afterMoves = 4 * time.Second

// hiccup is how long the new group must fail its clients before a command ends early. A rejected client repeats its
// join three times in it, so a handler that was down for a few seconds fails nothing.
const hiccup = 15 * time.Second

// watch decides from snapshots when the command of a rollout ends, and how. It does no I/O.
type watch struct {
	stored   *fleetv1.Overrides // as the command has stored them
	before   snapshot
	progress tracker
	still    standstill
	evidence *evidence
	judged   *verdict // the final verdict of a plain rollout, or nil; [rolloutRun.record] stores it

	inEffect bool // the latest snapshot had this rollout

	// Each of these times is zero until its condition occurs.
	emptied time.Time // when the old group became empty; returning clients or a crash reset it
	waiting time.Time // when the old group first became empty; only a crash resets it
	stalled time.Time // when the planner reported that it has given up its moves
	failing time.Time // since when each snapshot has had a failed verdict
	unsure  time.Time // since when presence lacks the reports or the overrides that a result needs
	unseen  time.Time // since when the new group runs, but presence hears no ready edge of it
}

func newWatch(stored *fleetv1.Overrides, before snapshot) *watch {
	before.assignGroups(stored)
	return &watch{stored: stored, before: before, evidence: newEvidence(stored, before)}
}

func (w *watch) from() string { return w.stored.GetRollout().GetFrom() }
func (w *watch) to() string   { return w.stored.GetRollout().GetTo() }

// rollout returns the update of a plain rollout. It succeeds if the old group is empty, and the new one has not
// failed its clients.
func (w *watch) rollout(s snapshot) output.Update {
	u := w.abort(s) // A plain rollout waits for the same moves as an abort, and then for a verdict.
	view, hasProgress := u.View.(rolledView)
	if !hasProgress {
		return u
	}

	// Clients that return to the old group, or whose new edge crashes, move again. So the wait begins anew.
	if view.refilled() || w.emptied.Before(w.evidence.lastCrash()) {
		w.emptied = time.Time{}
	}
	if u.Done && w.emptied.IsZero() {
		w.emptied = s.at
	}
	if w.waiting.IsZero() || w.waiting.Before(w.evidence.lastCrash()) {
		w.waiting = w.emptied
	}

	v := w.evidence.verdict(false)
	keepsFailing := w.keepsFailing(v, s.at)
	u.Done = u.Done && w.hasWaited(v, s.at) || keepsFailing || u.Failure != nil
	if !u.Done {
		return u
	}

	rejected := u.Failure == nil && v.failed()
	if rejected {
		u.Failure = errors.New(v.reason())
	}
	view.Verdict = v.passed(u.Failure)
	u.View, w.judged = view, view.Verdict
	if rejected {
		u.Failure = fmt.Errorf("%w\n%s", v.explain(u.Failure), w.advice())
	}
	return u
}

// keepsFailing processes the verdict of a snapshot, and reports whether waiting any longer would only do harm.
func (w *watch) keepsFailing(v verdict, now time.Time) bool {
	if !v.failed() {
		w.failing = time.Time{}
		return false
	}

	w.failing = cmp.Or(w.failing, now)
	return now.Sub(w.failing) >= hiccup
}

// hasWaited reports whether the clients of the emptied group have had time to show what the new one does with them.
func (w *watch) hasWaited(v verdict, now time.Time) bool {
	arriving := now.Sub(w.evidence.active) < afterMoves
	allAway := v.Moved > 0 && w.evidence.returned == 0

	// Failures may grow or end, and clients that were rejected before the command try again only every 10 s.
	target := w.evidence.count(w.to())
	hasFailures := target.lifetime.sum(ofConnections, ofJoins, ofCloses, ofPushes) > 0
	needsTime := allAway || hasFailures || len(v.Options) > 0

	// Rejected clients keep reaching the old group through its small weight, which must not prolong the wait for ever.
	isOver := now.Sub(w.waiting) >= choice.LongestCanary
	if arriving || needsTime {
		return isOver
	}
	return isOver || now.Sub(w.emptied) >= afterMoves
}

// abort returns the update of the moves alone, and succeeds if the old group is empty. That is all that an abort waits
// for: it needs no verdict, because its clients have no other group to go to.
func (w *watch) abort(s snapshot) output.Update {
	if u, ours := w.observe(s); !ours {
		return u
	}

	o := s.status.GetOverrides()
	view := w.progress.update(cmp.Or(o.GetRollout(), w.stored.GetRollout()), s.edges, s.status, s.at)
	unheard := w.unheardIn(w.from(), s)
	view.Doubt = cmp.Or(unheard, view.Doubt)
	u := output.Update{Line: view.line(), View: view, Done: view.emptied && view.ready && unheard == ""}

	// The old group has gone. Edges with its name may have started since, and get a few of the new clients.
	if ended := o.GetEndedRollout(); ended != nil {
		u.Line, u.Done = choice.EndedLine(ended), view.ready && unheard == ""
		if view.refilled() {
			u.Failure = fmt.Errorf("%s has %d clients again; repeat the rollout", w.from(), view.Left)
		}
	}

	u.Failure = cmp.Or(u.Failure, w.obstacle(s), w.lacks(unheard, s.at), w.lacksTarget(view, s))
	u.Failure = cmp.Or(u.Failure, w.still.check(s, s.of(w.from())))
	u.Done = u.Done && !choice.Held(o) || u.Failure != nil
	return u
}

// observe records a snapshot. It returns an update, and false, unless the rollout is still that of this command.
func (w *watch) observe(s snapshot) (u output.Update, ours bool) {
	s.assignGroups(w.stored)
	w.evidence.note(s)

	o := s.status.GetOverrides()
	view := newOverrides(o)
	if o.GetSeq() < w.stored.GetSeq() {
		err := w.lacks("the planner has not received the rollout", s.at)
		line := "Waiting for the planner to receive the rollout."
		return output.Update{Line: line, View: view, Done: err != nil, Failure: err}, false
	}

	ended := o.GetEndedRollout()
	latest := cmp.Or(o.GetRollout(), ended.GetRollout())
	sameGroups := latest.GetFrom() == w.from() && latest.GetTo() == w.to()
	w.inEffect = false

	u = output.Update{Line: "Another operator replaced the rollout: " + view.String(), View: view, Done: true}
	keep := "; keep the edges of " + w.from()
	switch {
	case ended.GetGone() == w.to():
		u.Line = choice.EndedLine(ended)
		u.Failure = fmt.Errorf("group %s has gone; start its edges, and repeat the rollout", w.to())
	case !sameGroups && latest.GetAbort():
		u.Failure = fmt.Errorf("the rollout to %s was aborted%s", w.to(), keep)
	case !sameGroups:
		u.Failure = fmt.Errorf("the rollout to %s was replaced%s", w.to(), keep)
	case ended != nil && choice.Of(o).GetChosen() != w.to():
		u.Line = choice.EndedLine(ended)
		u.Failure = fmt.Errorf("the rollout to %s ended while it was paused; repeat it", w.to())
	case w.chosenAgain(o):
		u.Failure = fmt.Errorf("the rollout to %s was reversed, and somebody has started it again%s", w.to(), keep)
	default:
		w.inEffect = ended == nil
		return output.Update{}, true
	}
	return u, false
}

// chosenAgain reports whether another group was chosen since the start, if only between two snapshots.
func (w *watch) chosenAgain(o *fleetv1.Overrides) bool {
	before, now := choice.Stored(w.stored), choice.Stored(o)
	return before != nil && now != nil && !proto.Equal(before.GetSince(), now.GetSince())
}

// unheardIn names an edge that runs without reporting, and could belong to a group, or returns "".
func (w *watch) unheardIn(wanted string, s snapshot) string {
	for _, e := range s.unheard {
		group, known := e.GetGroup(), e.Group != nil
		if !known {
			group, known = w.evidence.groupOf(e.GetId())
		}
		if !known || choice.GroupIn(w.stored, group) == wanted {
			return e.GetId() + " runs, but does not report to presence"
		}
	}
	return ""
}

// lacks returns an error if a problem, which is "" for none, has kept the result unknown for too long.
func (w *watch) lacks(problem string, now time.Time) error {
	if problem == "" {
		w.unsure = time.Time{}
		return nil
	}

	w.unsure = cmp.Or(w.unsure, now)
	if now.Sub(w.unsure) < choice.LongestAbsence {
		return nil
	}
	return fmt.Errorf("cannot tell whether %s still has clients, because %s; see: skein doctor", w.from(), problem)
}

// lacksTarget returns an error if presence has been cut off from the new group for too long.
func (w *watch) lacksTarget(view rolledView, s snapshot) error {
	unheard := w.unheardIn(w.to(), s)
	if view.ready || unheard == "" {
		w.unseen = time.Time{}
		return nil
	}

	w.unseen = cmp.Or(w.unseen, s.at)
	if s.at.Sub(w.unseen) < choice.LongestAbsence {
		return nil
	}
	return fmt.Errorf("no client can move to %s, because %s. The moves continue when it does; see: skein doctor",
		w.to(), unheard)
}

// obstacle returns why the moves will not end by themselves, or nil.
func (w *watch) obstacle(s snapshot) error {
	// The moves also stall if an edge of the new group crashes, but the reports show the crash later. So a stall ends
	// the command only after afterMoves, which lets the error name the crash.
	stall := unlessStalled(output.Update{}, s.status).Failure
	if stall != nil {
		w.stalled = cmp.Or(w.stalled, s.at)
	}
	stalled := !w.stalled.IsZero()
	confirmed := stalled && s.at.Sub(w.stalled) >= afterMoves

	crashed, repeatedly := w.evidence.crashes()
	switch {
	case repeatedly:
		return fmt.Errorf("edge %s of %s keeps crashing; see its log.\n%s", crashed, w.to(), w.advice())
	case stalled && crashed != "":
		return fmt.Errorf("edge %s of %s has crashed, so the moved clients return to %s; see its log.\n%s",
			crashed, w.to(), w.from(), w.advice())
	case confirmed:
		w.stalled = time.Time{}
		return stall
	}
	return nil
}

// advice ends the error of a rollout whose target is bad.
func (w *watch) advice() string {
	if choice.IsRetired(w.stored, w.from()) {
		return w.from() + " is being removed, so start edges with a working version, and roll out to them"
	}
	if !w.inEffect || !choice.Of(w.stored).GetAbortable() {
		return fmt.Sprintf("To go back, run: skein rollout --from %s --to %s", w.to(), w.from())
	}
	return "The rollout continues. Go back with: skein rollout abort"
}
