// Package peers connects this router to the other routers. It opens one link to every
// router that gossip lists as alive, and accepts the links of these routers. A router
// sends requests on the link that it opened, and only responses on a link that it
// accepted.
//
// When a link breaks or receives no heartbeat, the exchange removes the peer from the
// view immediately, even if gossip still lists the peer as ready. The peer returns to the
// view after the link is restored.
package peers

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/failure"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/exchange"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
)

// DefaultQueueBytes is the default limit for the queue to one peer.
const DefaultQueueBytes = 64 << 20

// Config of a mesh.
type Config struct {
	Self       *meshv1.Hello // id, incarnation and version of this router
	QueueBytes int           // maximum bytes of queued forwards and deliveries per peer
	Membership cluster.Membership
	Dial       func(address string) (*grpc.ClientConn, error)
	Log        *slog.Logger
	Status     *ownership.Status // is set by the router, and may be nil

	FailureTimeout *failure.Timeout // nil for the default
}

// Mesh has the links to the other routers. All methods may be called concurrently.
type Mesh struct {
	// Static after construction.
	config   Config
	exchange *exchange.Exchange

	mu    sync.Mutex // guards links
	links map[string]*link
}

// New returns a mesh without links. Run opens them.
func New(x *exchange.Exchange, c Config) *Mesh {
	return &Mesh{config: c, exchange: x, links: map[string]*link{}}
}

// Run opens and closes links according to the membership, and sends the members to the
// exchange, until ctx ends. All links have ended when it returns.
func (m *Mesh) Run(ctx context.Context) error {
	ctx = failure.With(ctx, m.config.FailureTimeout)
	defer m.stopAll()

	for {
		members := m.config.Membership.Members()
		// Omit another process with the id of this router. Otherwise the exchange would
		// treat the topics of that process as its own.
		m.exchange.SetMembers(cluster.EncodeMember(slices.DeleteFunc(slices.Clone(members), m.hasTakenID)))
		m.reconcile(ctx, members)

		select {
		case <-ctx.Done():
			return nil
		case <-m.config.Membership.Changed():
		}
	}
}

// hello returns the first message of a stream, with the current rules for histories.
func (m *Mesh) hello() *meshv1.Hello {
	hello := proto.CloneOf(m.config.Self)
	if rules := m.exchange.Histories.Rules(); rules != nil {
		hello.Histories = rules
	}
	return hello
}

// joining reports whether this router has not served yet. One in standby has.
func (m *Mesh) joining() bool {
	if status := m.config.Status; status != nil {
		return status.State() == ownership.StateJoining
	}
	return m.config.Membership.Self().State == cluster.StateJoining
}

// hasTakenID reports whether o is another process with the id of this router. The membership lists only one process
// for each id (see [cluster.Latest]), so any other incarnation has displaced this router.
func (m *Mesh) hasTakenID(o cluster.Member) bool {
	return o.ID == m.config.Self.GetId() && o.Incarnation != m.config.Self.GetIncarnation()
}

// Prepared reports whether a joining router can become ready. In addition to
// [exchange.Exchange.Prepared], the exchange must have received all members.
func (m *Mesh) Prepared() bool {
	known := map[string]uint64{}
	for _, member := range m.exchange.View().GetMembers() {
		known[member.GetId()] = member.GetIncarnation()
	}

	for _, member := range m.config.Membership.Members() {
		if known[member.ID] != member.Incarnation {
			return false
		}
	}
	return m.exchange.Prepared()
}

// Conn returns the connection to the router with this id, for calls that only that router
// can serve. It returns false while there is no connection.
func (m *Mesh) Conn(id string) (grpc.ClientConnInterface, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	l := m.links[id]
	if l == nil {
		return nil, false
	}
	conn := l.Conn()
	return conn, conn != nil
}

// reconcile starts missing links, and ends links to members that are gone or have
// restarted.
func (m *Mesh) reconcile(ctx context.Context, members []cluster.Member) {
	wanted := map[string]cluster.Member{}
	for _, member := range members {
		if member.Role == cluster.RoleRouter && member.ID != m.config.Self.GetId() {
			wanted[member.ID] = member
		}
	}

	for id, l := range m.running() {
		w, ok := wanted[id]
		outdated := !ok || w.Incarnation != l.member.Incarnation || w.Address != l.member.Address
		if outdated {
			m.stop(l)
		}
	}

	for id, member := range wanted {
		if m.running()[id] == nil {
			m.start(ctx, member)
		}
	}
}

// Queued returns the number of bytes that wait for each connected router.
func (m *Mesh) Queued() map[string]int {
	bytes := map[string]int{}
	for id, l := range m.running() {
		if out := l.out.Load(); out != nil {
			bytes[id] = out.queue.Cost()
		}
	}
	return bytes
}

// Reconnect closes the streams of all links and opens them again.
func (m *Mesh) Reconnect() {
	for _, l := range m.running() {
		l.Reconnect()
	}
}

func (m *Mesh) running() map[string]*link {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.links)
}

func (m *Mesh) start(ctx context.Context, member cluster.Member) {
	ctx, cancel := context.WithCancel(ctx)
	l := newLink(m, member, cancel)

	m.mu.Lock()
	m.links[member.ID] = l
	m.mu.Unlock()

	go l.run(ctx)
}

func (m *Mesh) stop(l *link) {
	m.mu.Lock()
	delete(m.links, l.member.ID)
	m.mu.Unlock()

	l.cancel()
	<-l.done
}

func (m *Mesh) stopAll() {
	for _, l := range m.running() {
		l.cancel()
	}
	for _, l := range m.running() {
		m.stop(l)
	}
}
