package uplink

import (
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/skein-mesh/skein/internal/cluster"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// If all routers of one side restart during a partition, they have never met the other side. When that side ends
// without a timeout, nobody reports it as absent. So an edge tells its next routers whom it has served before them.

// formerRouters is the last group of routers of which the edge has lost all. The core's mu guards it.
type formerRouters struct {
	routers []*meshv1.Member
	site    string
	lostAt  time.Time
	toldAt  time.Time // when the first of the next routers learned of them; zero before that
}

// noteIfLastOfItsGroup handles a stream that was just detached. The caller holds mu.
func (c *core) noteIfLastOfItsGroup(ended *routerStream) {
	if ended.bootstrap {
		return
	}

	var routers []*meshv1.Member
	for _, m := range ended.view.members {
		if m.Role == cluster.RoleRouter {
			routers = append(routers, &meshv1.Member{Id: m.ID, Incarnation: m.Incarnation})
		}
	}

	attached := func(m *meshv1.Member) bool {
		stream := c.streams[m.GetId()]
		return stream != nil && stream.incarnation == m.GetIncarnation()
	}
	if !slices.ContainsFunc(routers, attached) {
		c.former = &formerRouters{routers: routers, site: ended.site, lostAt: c.swept}
	}
}

// formerChanges returns a function for the heartbeats of a stream. It returns each loss once, and otherwise nil.
func (c *core) formerChanges(stream *routerStream) func() *meshv1.FormerRouters {
	var sent *formerRouters
	return func() *meshv1.FormerRouters {
		c.mu.Lock()
		defer c.mu.Unlock()

		if stream.bootstrap || c.former == sent {
			return nil
		}

		sent = c.former
		if sent.toldAt.IsZero() {
			sent.toldAt = c.now
		}
		if c.now.Sub(sent.toldAt) > handOnTime {
			return nil
		}
		return &meshv1.FormerRouters{Routers: sent.routers, Age: durationpb.New(time.Since(sent.lostAt)), Site: sent.site}
	}
}
