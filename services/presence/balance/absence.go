package balance

import (
	"slices"
	"time"
)

// absence counts the clients that a finished run has moved, and those of them that did not reconnect.
type absence struct {
	ended       time.Time
	gone, moved uint64
}

// absenceShown is how long the status counts a run after its end.
const absenceShown = 10 * time.Minute

func (j *planRun) absence(now time.Time) absence {
	return absence{ended: now, gone: uint64(max(j.gone, 0)), moved: j.moved}
}

// recordAbsence keeps the numbers of the run that ends now.
func (p *Planner) recordAbsence(now time.Time) {
	p.absences = slices.DeleteFunc(p.absences, func(a absence) bool { return now.Sub(a.ended) > absenceShown })
	p.absences = append(p.absences, p.run.absence(now))
}

// stayedAway adds up the current run and the recent ones.
func (p *Planner) stayedAway(now time.Time) (gone, moved uint64) {
	runs := p.absences
	if p.run != nil {
		runs = append(slices.Clone(runs), p.run.absence(now))
	}

	for _, a := range runs {
		if now.Sub(a.ended) <= absenceShown {
			gone += a.gone
			moved += a.moved
		}
	}

	return gone, moved
}
