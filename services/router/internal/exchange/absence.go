package exchange

import meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"

// LinkClosed precedes [Exchange.LinkDown] if the other side has ended the link, as it does in a crash.
func (x *Exchange) LinkClosed(id string) {
	x.exclusively(func() { x.absence.LinkClosed(id) })
}

// Rounds returns the absent routers and the latest round, for the heartbeat to an edge. It waits for no lock.
func (x *Exchange) Rounds() *meshv1.Rounds { return x.absence.Rounds(x.opts.Now()) }

// Witnessed adopts what an edge knows of other routers: those that were absent, and those that it hears own topics in
// a view without this router.
func (x *Exchange) Witnessed(absent []*meshv1.AbsentRouter, rivals []*meshv1.Member) {
	if len(absent) == 0 && len(rivals) == 0 {
		return
	}

	x.begin()
	defer x.commit()
	now := x.opts.Now()
	x.absence.Learn(absent, now)
	for _, rival := range rivals {
		x.absence.Heard(rival, now)
	}
}

// Divided reports the routers of another group that serves some of this fleet's edges.
func (x *Exchange) Divided(rivals []*meshv1.Member) {
	x.begin()
	defer x.commit()
	for _, rival := range rivals {
		x.absence.Divided(rival, x.opts.Now())
	}
}

// ConfirmOff runs the last round for absent routers whose machines are off: those with these ids, or all. It returns
// the ids to which that applies, and those of the routers that remain absent. It fails if one of them still runs.
func (x *Exchange) ConfirmOff(ids []string, all bool) (confirmed, remaining []string, err error) {
	x.begin()
	defer x.commit()
	return x.absence.ConfirmOff(ids, all, x.opts.Now())
}
