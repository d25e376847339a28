package ownership

import (
	"slices"
	"testing"
	"time"

	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

var start = time.Unix(1e9, 0)

// link records releases.
type link struct {
	publish.Link

	released []uint64
}

func (l *link) Control(m *meshv1.PeerRequest) { l.released = append(l.released, m.GetReleased()) }

// receivers have returned the fences up to a number.
type receivers struct{ sent, returned int }

func (r *receivers) Fence() func() bool {
	r.sent++
	number := r.sent
	return func() bool { return r.returned >= number }
}

func only(id string) ring.Ring { return ring.New(ring.Member{ID: id}) }

func TestReleaseCountsOnlyForOneAdoptionOfAView(t *testing.T) {
	o := NewOwners("a", publish.Peers{"b": {Link: &link{}}})
	for range 2 {
		o.Adopt(only("b"), start)
		o.Adopt(only("a"), start)
		if o.Converge(start); o.MayOrder("t") || !o.Active("b") {
			t.Fatal("does not wait for the previous owner")
		}
		o.Released("b", only("a").Hash())
		if o.Converge(start); !o.MayOrder("t") || !o.Converged() || o.Active("b") {
			t.Fatal("waits after the release")
		}
	}
}

func TestOnlyTheFenceOfTheCurrentViewReleases(t *testing.T) {
	l, r := &link{}, &receivers{}
	o, fences := NewOwners("a", publish.Peers{"b": {Link: l}}), NewFences(r)
	for _, id := range []string{"b", "c"} {
		o.Adopt(only(id), start)
		o.Release(fences, start)
	}
	for returned, want := range [][]uint64{nil, nil, {only("c").Hash()}} {
		r.returned = returned
		if fences.Complete(start); !slices.Equal(l.released, want) {
			t.Errorf("after %d fences: released %v", returned, l.released)
		}
	}
}

func TestOwnedLatelyCoversSeveralViews(t *testing.T) {
	o := NewOwners("a", nil)
	for _, id := range []string{"a", "b", "c"} {
		o.Adopt(only(id), start)
	}
	if !o.OwnedLately("t", start.Add(Lately-1)) || o.OwnedLately("t", start.Add(Lately)) {
		t.Error("the ownership does not end after Lately")
	}
}

func TestSuspectReturnsWithAllEdges(t *testing.T) {
	for name, c := range map[string]struct {
		edges publish.Edges
		after time.Duration
		want  bool
	}{
		"no report":          {nil, 0, false},
		"an earlier process": {publish.Edges{"e": 1}, 0, false},
		"the same edge":      {publish.Edges{"e": 2}, 0, true},
		"the timeout":        {nil, RejoinTime, true},
	} {
		m := NewMembers("a", publish.Peers{"b": {Link: &link{}, Linked: start, Edges: c.edges}})
		m.Set([]*meshv1.Member{{Id: "b", Role: meshv1.Role_ROLE_ROUTER, State: meshv1.State_STATE_READY}})
		m.Suspect("b")
		waits := m.Rejoin(publish.Edges{"e": 2}, start.Add(c.after))
		if view, _ := m.Update(); view.Has("b") != c.want || waits == c.want {
			t.Errorf("%s: view %v, waits: %v", name, m.View(), waits)
		}
	}
}
