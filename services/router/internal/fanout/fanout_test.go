package fanout

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

// recorder is an edge stream, a link and a sink.
type recorder struct {
	Stream

	gate Gate
	full bool
	got  []string
}

func (r *recorder) Deliver(b *meshv1.Broadcast) bool {
	if !r.full {
		r.got = append(r.got, fmt.Sprint(b.GetEvent(), "@", b.GetOffset()))
	}
	return !r.full
}
func (*recorder) Forward(*meshv1.Publish) bool { return true }
func (*recorder) Established()                 {}
func (r *recorder) Interrupted()               { r.got = append(r.got, "interrupted") }
func (r *recorder) String() string             { return strings.Join(r.got, " ") }

func (r *recorder) Control(m *meshv1.PeerRequest) {
	if m.GetMissed() {
		r.Interrupted()
	}
}

func (r *recorder) Announce(topic string, at channel.Position) { r.Deliver(head(topic, at)) }
func (r *recorder) InterruptedBy(string)                       { r.Interrupted() }
func (r *recorder) Gate() *Gate                                { return &r.gate }
func (r *recorder) Discard()                                   { r.got = nil }

func newAudience(p publish.Peers) Audience {
	m := ownership.NewMembers("self", p)
	m.Set([]*meshv1.Member{{Id: "self", Role: meshv1.Role_ROLE_ROUTER, State: meshv1.State_STATE_READY}})
	return NewAudience(m, ownership.NewOwners("self", p), p)
}

func TestEdgeWithAFullQueueReceivesTheLastPosition(t *testing.T) {
	a, stream := newAudience(nil), &recorder{full: true}
	a.Edges.Attach(&meshv1.Hello{Id: "e"}, stream)
	a.Edges.Sync()
	for offset := range uint64(3) {
		if c := a.Deliver(ring.Group("t"), &meshv1.Broadcast{Topic: "t", Event: "e", Epoch: 1, Offset: offset + 1}, false); c != (Count{Floods: 1, FullEdges: 1}) {
			t.Errorf("%+v", c)
		}
	}
	for _, stream.full = range []bool{true, false, false} {
		a.Edges.Tick(time.Time{})
	}
	if stream.String() != "@3" {
		t.Errorf("got %q", stream)
	}
}

func TestBackendsAreInterruptedOnlyIfNoHistoryRepairsTheLoss(t *testing.T) {
	gap := func(logged bool) func(Audience) {
		return func(a Audience) { a.Interrupt(ring.Group("t"), func(string) bool { return logged }) }
	}
	for name, c := range map[string]struct {
		filter  Filter
		happens func(Audience)
		want    string
	}{
		"a head":                 {Filter{"", true}, func(a Audience) { a.Announce("t", channel.Position{Epoch: 1, Offset: 7}) }, "@7"},
		"a doubt":                {Filter{"", true}, func(a Audience) { a.Doubt("t") }, "@0"},
		"a gap":                  {Filter{"t", false}, gap(false), "interrupted"},
		"a gap in another group": {Filter{"u", false}, gap(false), ""},
		"a gap that a log fills": {Filter{"t", false}, gap(true), "@0"},
		"the same for a prefix":  {Filter{"t", true}, gap(true), "interrupted"},
	} {
		var sink, peer recorder
		a := newAudience(publish.Peers{"peer": {Link: &peer}})
		a.Backends.Subscribe(c.filter, &sink)
		a.Backends.Establish()
		topics, prefixes := c.filter.names()
		for id := range a.Routers.peers {
			a.Routers.Change(id, &meshv1.Subscriptions{Topics: topics, Prefixes: prefixes})
		}
		c.happens(a)
		got := [...]string{sink.String(), peer.String()}
		if want := [...]string{c.want, c.want}; got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}

func TestIndexMatchesLikeAList(t *testing.T) {
	name := rapid.StringMatching("[ab]{0,3}")
	rapid.Check(t, func(t *rapid.T) {
		var x index[Filter]
		added := map[Filter]bool{}
		for range 30 {
			f := Filter{name.Draw(t, "name"), rapid.Bool().Draw(t, "prefix")}
			if added[f] = !added[f]; added[f] {
				x.add(f, f)
			} else {
				x.remove(f, f)
			}
		}
		topic, got := name.Draw(t, "topic"), map[Filter]bool{}
		x.match(topic, func(f Filter) { got[f] = !got[f] })
		for f, is := range added {
			if want := is && (f.Name == topic || f.Prefix && strings.HasPrefix(topic, f.Name)); got[f] != want {
				t.Fatalf("%+v matches %q: %v", f, topic, got[f])
			}
		}
	})
}

func TestPeerThatWasReadyWithoutTheFiltersInterruptsSubscriptions(t *testing.T) {
	for name, tc := range map[string]struct {
		served bool
		state  meshv1.State
		want   string
	}{
		"joining":            {false, meshv1.State_STATE_JOINING, ""},
		"ready before":       {true, meshv1.State_STATE_READY, "interrupted"},
		"ready a moment ago": {false, meshv1.State_STATE_READY, ""},
		"in standby":         {true, meshv1.State_STATE_JOINING, "interrupted"},
		"leaving":            {true, meshv1.State_STATE_LEAVING, "interrupted"},
	} {
		var sink recorder
		backends := newAudience(publish.Peers{"peer": {Link: &recorder{}}}).Backends
		backends.Subscribe(Filter{Name: "t"}, &sink)
		backends.Establish()
		backends.members.Set([]*meshv1.Member{{Id: "peer", Role: meshv1.Role_ROLE_ROUTER, State: tc.state}})
		backends.FollowMembers()
		backends.Acknowledged("peer", 2, tc.served)
		backends.Acknowledged("peer", 3, tc.served)
		if sink.String() != tc.want {
			t.Errorf("%s: got %q, want %q", name, &sink, tc.want)
		}
	}
}

// numbered is a sink that adds its number to a list when it is established.
type numbered struct {
	recorder

	number int
	list   *[]int
}

func (n *numbered) Established() { *n.list = append(*n.list, n.number) }

// Each commit calls Establish, so it must take the subscriptions from a queue, and not search all that wait.
func TestSubscriptionsAreEstablishedInTheirOrder(t *testing.T) {
	for _, size := range []int{100, 3000} {
		backends := newAudience(publish.Peers{"peer": {Link: &recorder{}, Edges: publish.EdgesOf(&meshv1.AttachedEdges{})}}).Backends
		backends.members.Set([]*meshv1.Member{
			{Id: "self", Role: meshv1.Role_ROLE_ROUTER, State: meshv1.State_STATE_READY},
			{Id: "peer", Role: meshv1.Role_ROLE_ROUTER, State: meshv1.State_STATE_READY},
		})

		var got, want []int
		var half uint64
		for i := range size {
			s := backends.Subscribe(Filter{Name: fmt.Sprint(i)}, &numbered{number: i, list: &got})
			if i%10 == 0 {
				backends.Unsubscribe(s)
			} else {
				want = append(want, i)
			}
			if i < size/2 {
				half = backends.seq
			}
		}

		for _, step := range []struct {
			acked uint64
			want  []int
		}{{0, nil}, {half, want[:len(want)/2]}, {backends.seq, want}} {
			backends.Acknowledged("peer", step.acked, false)
			backends.Establish()
			if !slices.Equal(got, step.want) {
				t.Fatalf("after change %d: got %v, want %v", step.acked, got, step.want)
			}
		}
	}
}
