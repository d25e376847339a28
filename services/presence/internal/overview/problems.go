package overview

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/internal/doctor"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// pauseTime is the time for which a problem that has to last may be absent. For example,
// an edge without a delivery in the last second reports no delay.
const pauseTime = 3 * time.Second

// recoveryTime replaces pauseTime when a problem is shown, so that a value near its threshold
// neither changes the headline nor resets the start of the problem.
const recoveryTime = 10 * time.Second

// problem is a finding that was observed in the last samples.
type problem struct {
	doctor.Finding

	first, last time.Time     // observations
	delay       time.Duration // before it is shown
	absent      bool          // from the latest sample
}

// isOutage reports whether a check finds that no client is served. That explains most other problems of the moment.
func isOutage(check string) bool {
	return check == checks.NoRouter.Name() || check == checks.NoEdge.Name()
}

// shown reports whether the problem has lasted long enough.
func (p *problem) shown() bool { return p.last.Sub(p.first) >= p.delay }

// listed reports whether the problem belongs on the page now. Trouble and measured values stay for recoveryTime. Any
// other notice states a fact, which must not be shown when it no longer holds.
func (p *problem) listed() bool {
	measured := string(p.Check) == checks.RouterQueue.Name() || string(p.Check) == checks.ClockSkew.Name()
	lingers := measured || p.Check.Severity().Level == fleetv1.Level_LEVEL_TROUBLE
	return p.shown() && (lingers || !p.absent)
}

// ended reports whether the problem has been absent long enough.
func (p *problem) ended(now time.Time) bool {
	absent := now.Sub(p.last)
	switch {
	case p.delay == 0, isOutage(string(p.Check)):
		return absent > 0
	case p.shown():
		return absent > recoveryTime
	default:
		return absent > pauseTime
	}
}

// key identifies a finding in several samples.
type key struct {
	check   doctor.Check
	subject string
}

// problems contains the current problems.
type problems map[key]*problem

// step processes the findings of a sample. settled is false while this instance still learns which processes run.
func (all problems) step(now time.Time, found []doctor.Finding, settled bool) {
	for _, f := range found {
		k := key{f.Check, f.Subject}
		if all[k] == nil {
			all[k] = &problem{first: now, delay: f.Check.Severity().Lasting}
			if settled && isOutage(string(f.Check)) {
				all[k].delay = 0
			}
		}
		all[k].Finding, all[k].last = f, now
	}

	for k, p := range all {
		p.absent = p.last.Before(now)
		if p.ended(now) {
			delete(all, k)
		}
	}
}

// restore continues the problems that another instance observed.
func (all problems) restore(before []*fleetv1.Problem) {
	for _, p := range before {
		k := key{doctor.Check(p.GetCheck()), p.GetSubject()}
		if known := all[k]; known != nil && p.GetSince().AsTime().Before(known.first) {
			known.first = p.GetSince().AsTime()
		}
	}
}

// list returns the problems that have lasted long enough, the most severe first.
func (all problems) list() []*fleetv1.Problem {
	var list []*fleetv1.Problem
	for _, p := range all {
		if !p.listed() {
			continue
		}
		severity := p.Check.Severity()
		list = append(list, &fleetv1.Problem{
			Check: string(p.Check), Subject: p.Subject, Level: severity.Level, Since: timestamppb.New(p.first),
			Text: p.Text, Meaning: p.Meaning, Advice: p.Do, Runbook: severity.Runbook,
		})
	}

	slices.SortFunc(list, func(a, b *fleetv1.Problem) int {
		return cmp.Or(cmp.Compare(rank(b), rank(a)), a.GetSince().AsTime().Compare(b.GetSince().AsTime()),
			cmp.Compare(a.GetCheck(), b.GetCheck()), cmp.Compare(a.GetSubject(), b.GetSubject()))
	})
	return list
}

// rank is higher for a more severe problem. Within a level, a fault is worse than a note.
func rank(p *fleetv1.Problem) int {
	switch {
	case isOutage(p.GetCheck()):
		return math.MaxInt
	case checks.Named(p.GetCheck()).Note:
		return 2 * int(p.GetLevel())
	}
	return 2*int(p.GetLevel()) + 1
}

// vanishedIDs returns the ids of the processes that stopped responding without leaving.
func vanishedIDs(reported []doctor.Finding) map[string]bool {
	ids := map[string]bool{}
	for _, f := range reported {
		if strings.HasPrefix(string(f.Check), doctor.Vanished) {
			ids[f.Subject] = true
		}
	}
	return ids
}
