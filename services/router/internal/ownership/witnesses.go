package ownership

import (
	"time"

	"github.com/skein-mesh/skein/pkg/ring"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

// witnesses are the routers whose streams were open when this router ceased to receive anything. A
// crash would have broken the streams, so these routers may have continued its topics. Each one
// reports these topics when it connects again. If it stops before that, nobody knows them.
type witnesses struct {
	returned map[ring.Member]bool // empty when all have
	isolated time.Time            // when this router last was
}

// expect adds the routers that have a stream to this one.
func (w *witnesses) expect(peers publish.Peers) {
	for id, p := range peers {
		if p.Hello != nil {
			w.returned[ring.Member{ID: id, Incarnation: p.Hello.GetIncarnation()}] = false
		}
	}
}

// giveUp reports, once, that a witness has not returned in time. The time ends early when this router
// is leaving or a new one connects, because histories then move.
func (w *witnesses) giveUp(peers publish.Peers, leaving bool, now time.Time) bool {
	overdue := leaving || now.Sub(w.isolated) >= RejoinTime
	for id, p := range peers {
		process := ring.Member{ID: id, Incarnation: p.Hello.GetIncarnation()}
		if _, expected := w.returned[process]; !expected {
			overdue = overdue || p.Hello != nil
		} else if p.Link != nil && p.Edges != nil {
			w.returned[process] = true
		}
	}
	missing := false
	for _, returned := range w.returned {
		missing = missing || !returned
	}
	if overdue || !missing {
		clear(w.returned)
	}
	return overdue && missing
}
