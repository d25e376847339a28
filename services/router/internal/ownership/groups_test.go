package ownership

import (
	"testing"
	"time"

	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

func TestANewRouterInvitesOnlyWhenItKnowsItsEdges(t *testing.T) {
	now := time.Now()
	g := NewGroups(ring.Member{ID: "r1"}, now)
	g.Adopted("e1", []string{"r1"}, now)
	g.Probed(&meshv1.ProbeRequest{Edge: "e1", Reaches: []string{"x1"}}, now)
	for _, age := range []time.Duration{0, GatherTime} {
		g.Probed(&meshv1.ProbeRequest{Edge: "e2", Serves: []*meshv1.Member{{Id: "x1"}}}, now.Add(age))
		if v := g.Verdict(); v.Standing != Divided || v.Invites != (age > 0) {
			t.Errorf("after %s: got %+v, want a divided fleet, and an invitation only after %s", age, v, GatherTime)
		}
	}
}
