package uplink

import (
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// If all routers of one side restart during a partition, they have never met the other side. When that side ends
// without a timeout, nobody reports it as absent. So an edge tells its next routers whom it has served before them.

// maxFormer bounds the losses that wait for the next routers. Only routers in a crash loop cause more than two.
const maxFormer = 8

// formerRouters is a group of routers of which the edge has lost all. The core's mu guards it.
type formerRouters struct {
	routers []*meshv1.Member
	site    string
	lostAt  time.Time
	toldAt  time.Time // when the first of the next routers learned of them; zero before that
}

// noteIfLastOfItsGroup handles a stream that was just detached. The caller holds mu.
func (c *core) noteIfLastOfItsGroup(ended *routerStream) {
	stray := c.outside[ring.Member{ID: ended.id, Incarnation: ended.incarnation}] // the edge has not served its group
	if ended.bootstrap || stray {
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
	if slices.ContainsFunc(routers, attached) {
		return
	}

	c.former = slices.DeleteFunc(c.former, func(f *formerRouters) bool { return f.handedOn(c.now) })
	if len(c.former) == maxFormer {
		c.former = c.former[:maxFormer-1] // the first groups have served for longer
	}
	c.former = append(c.former, &formerRouters{routers: routers, site: ended.site, lostAt: c.swept})
}

// handedOn reports whether the next routers have had the time to learn of the group.
func (f *formerRouters) handedOn(now time.Time) bool {
	return !f.toldAt.IsZero() && now.Sub(f.toldAt) > handOnTime
}

// formerChanges returns a function for the heartbeats of a stream. It returns each loss once, and otherwise nil.
func (c *core) formerChanges(stream *routerStream) func() *meshv1.FormerRouters {
	var sent []*formerRouters
	return func() *meshv1.FormerRouters {
		c.mu.Lock()
		defer c.mu.Unlock()

		sent = slices.DeleteFunc(sent, func(f *formerRouters) bool { return !slices.Contains(c.former, f) })
		due := slices.IndexFunc(c.former, func(f *formerRouters) bool {
			return !f.handedOn(c.now) && !slices.Contains(sent, f)
		})
		if stream.bootstrap || due < 0 {
			return nil
		}

		f := c.former[due]
		sent = append(sent, f)
		if f.toldAt.IsZero() {
			f.toldAt = c.now
		}
		return &meshv1.FormerRouters{Routers: f.routers, Age: durationpb.New(time.Since(f.lostAt)), Site: f.site}
	}
}
