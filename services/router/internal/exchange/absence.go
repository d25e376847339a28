package exchange

import (
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
)

// Absence receives and reports the facts about routers that may still accept messages behind a network partition.
// A fact that can end the epochs here is committed before the next publish is ordered.
type Absence struct {
	*locks
	state   *ownership.Absence
	members *ownership.Members
}

// LinkClosed precedes [Exchange.LinkDown] if the other side has ended the link, as it does in a crash.
func (a *Absence) LinkClosed(id string) {
	a.exclusively(func() { a.state.LinkClosed(id) })
}

// Rounds returns the absent routers and the latest forced refetch, for the heartbeat to an edge. It waits for no lock.
func (a *Absence) Rounds() *meshv1.Rounds { return a.state.Rounds(a.now()) }

// Learn adopts what an edge knows of other routers: those that were absent, and those that it hears own topics in
// a view without this router.
func (a *Absence) Learn(absent []*meshv1.AbsentRouter, rivals []*meshv1.Member) {
	if len(absent) == 0 && len(rivals) == 0 {
		return
	}

	a.begin()
	defer a.commit()
	now := a.now()
	a.state.Learn(absent, now)
	for _, rival := range rivals {
		a.state.Heard(rival, now)
	}
}

// Divided reports the routers of another group that serves some of this fleet's edges.
func (a *Absence) Divided(rivals []*meshv1.Member) {
	a.begin()
	defer a.commit()
	for _, rival := range rivals {
		a.state.Divided(rival, a.now())
	}
}

// ConfirmOff forces the last refetch for absent routers whose machines are off: those with these ids, or all. It returns
// the ids to which that applies, and those of the routers that remain absent. It fails if one of them still runs.
func (a *Absence) ConfirmOff(ids []string, all bool) (confirmed, remaining []string, err error) {
	a.begin()
	defer a.commit()
	return a.state.ConfirmOff(ids, all, a.now())
}

// Rivals returns the ids of the routers outside the view that may still act as the owner of any topic.
func (a *Absence) Rivals() []string {
	a.mu.RLock()
	defer a.mu.RUnlock()
	return append(a.members.Suspects(), a.state.Rivals()...)
}
