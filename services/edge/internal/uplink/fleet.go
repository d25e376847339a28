package uplink

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/failure"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// member is a router or presence instance in a view.
type member = cluster.Member

// view is the state of the fleet as one router knows it. It is immutable.
type view struct {
	hash    uint64
	ring    ring.Ring // the ready routers
	members []member  // all members to connect to
}

func decodeView(v *meshv1.View) *view {
	decoded := &view{hash: v.GetHash(), members: cluster.DecodeMember(v.GetMembers())}
	var ready []ring.Member
	for _, m := range decoded.members {
		if m.Role == cluster.RoleRouter && m.State == cluster.StateReady {
			ready = append(ready, ring.Member{ID: m.ID, Incarnation: m.Incarnation})
		}
	}
	decoded.ring = ring.New(ready...)
	return decoded
}

// fleet is what the edge knows about the routers: its streams to them, and the view that it has adopted from their
// reports. The other parts of the core only read it. The invariants are:
//   - Every attached stream has a view.
//   - Every stream in streams is attached, and is no bootstrap stream. A newer one to the same router replaces it.
//   - adopted is a view that a router has reported, or empty. Without attached streams, it and known stay as they are.
type fleet struct {
	changed chan struct{} // static, with capacity one; signals that the known routers may have changed

	attached map[*routerStream]bool   // streams whose router has reported its view
	streams  map[string]*routerStream // by router id
	outside  map[ring.Member]bool     // true for routers of another group that have no vote; see [fleet.voters]
	adopted  view                     // decides which router owns a topic
	known    []member                 // last known members of all reported views
}

func newFleet() *fleet {
	return &fleet{changed: make(chan struct{}, 1), attached: map[*routerStream]bool{}, streams: map[string]*routerStream{}}
}

// attach adds a stream that has its first view.
func (f *fleet) attach(stream *routerStream) {
	f.attached[stream] = true
	if !stream.bootstrap {
		f.streams[stream.id] = stream
	}
}

// detach removes a stream that has ended.
func (f *fleet) detach(stream *routerStream) {
	delete(f.attached, stream)
	if f.streams[stream.id] == stream {
		delete(f.streams, stream.id)
	}
}

// isRedundant reports whether stream is a bootstrap stream to a router that already has a regular one.
func (f *fleet) isRedundant(stream *routerStream) bool {
	return stream.bootstrap && f.streams[stream.id] != nil
}

// isOutdated reports whether a stream to a later process of the stream's router is attached.
func (f *fleet) isOutdated(stream *routerStream) bool {
	other := f.streams[stream.id]
	return other != nil && other.incarnation > stream.incarnation
}

// elect updates the known members, and adopts the view that most attached routers report. It reports whether the view
// has changed.
func (f *fleet) elect() bool {
	f.updateMembers()

	type candidate struct {
		view  *view
		votes int
	}
	var candidates []candidate
	for _, stream := range f.voters() {
		if f.isRedundant(stream) {
			continue // count each router only once
		}
		i := slices.IndexFunc(candidates, func(e candidate) bool { return e.view.hash == stream.view.hash })
		if i < 0 {
			i = len(candidates)
			candidates = append(candidates, candidate{view: stream.view})
		}
		candidates[i].votes++
	}
	if len(candidates) == 0 {
		return false // keep the last view until a router reports one
	}

	// Ties are broken by size and hash, so that edges with the same reports adopt the same view.
	best := slices.MaxFunc(candidates, func(a, b candidate) int {
		return cmp.Or(
			cmp.Compare(a.votes, b.votes),
			cmp.Compare(len(a.view.ring.Members()), len(b.view.ring.Members())),
			cmp.Compare(a.view.hash, b.view.hash),
		)
	})
	if best.view.hash == f.adopted.hash {
		return false
	}
	f.adopted = *best.view
	return true
}

// voters returns the attached streams whose views count. A router of another group must not win an election while
// the fleet restarts, and must get no calls, so it counts only if nothing else is left.
func (f *fleet) voters() []*routerStream {
	all := slices.Collect(maps.Keys(f.attached))
	outside := func(stream *routerStream) bool { return f.outside[stream.router()] }
	if inside := slices.DeleteFunc(slices.Clone(all), outside); len(inside) > 0 {
		return inside
	}
	return all
}

// setOutside replaces the routers that belong to another group. The next view that a router reports starts an election.
func (f *fleet) setOutside(routers map[ring.Member]bool) {
	if !maps.Equal(f.outside, routers) {
		f.outside = routers
		f.updateMembers()
	}
}

// updateMembers merges the members of the voters' views, and wakes [Uplink.Run] to adjust the links. Without an
// attached stream, the last known members remain, so that the edge can reconnect to them.
func (f *fleet) updateMembers() {
	wait.Wake(f.changed)
	if len(f.attached) == 0 {
		return
	}

	var known []member
	for _, stream := range f.voters() {
		known = append(known, stream.view.members...)
	}
	f.known = cluster.Latest(known)
}

// members returns the known members of a role. The slice belongs to the caller.
func (f *fleet) members(role cluster.Role) []member {
	return slices.DeleteFunc(slices.Clone(f.known), func(m member) bool { return m.Role != role || m.Address == "" })
}

// bootstrapNeeded reports whether the edge needs the bootstrap link whose latest stream is given; stream may be nil.
// An attached stream is needed until its router has a regular one. Otherwise the link is needed only while the edge
// has no regular stream at all.
func (f *fleet) bootstrapNeeded(stream *routerStream) bool {
	if f.attached[stream] {
		return f.streams[stream.id] == nil
	}
	return len(f.streams) == 0
}

// ownerWaitLimit returns how long to wait for an owner without a stream. The option failure_timeout extends limit only
// if some router has already dropped the owner, because the routers that still report it may just be paused.
// They get the time to drop it too, after which its topics have a new owner and need not fail.
func (f *fleet) ownerWaitLimit(owner string, limit time.Duration, timeout *failure.Timeout) time.Duration {
	for _, stream := range f.streams {
		if !stream.view.ring.Has(owner) {
			return timeout.Extend(limit)
		}
	}
	return limit
}
