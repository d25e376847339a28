package uplink

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/choice"
	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/internal/proc"
	"github.com/skein-mesh/skein/internal/pump"
	"github.com/skein-mesh/skein/internal/tally"
	"github.com/skein-mesh/skein/pkg/queue"
	"github.com/skein-mesh/skein/pkg/version"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

var errWrongRouter = errors.New("address belongs to another router")

// target is the router that a link connects to. A bootstrap link only has an address.
type target struct {
	id      string // of the router, "" for a bootstrap link
	address string
}

// manager keeps one link to each known router, and bootstrap links to the seeds while they are needed. Only the
// goroutine of [Uplink.Run] uses it.
type manager struct {
	uplink *Uplink
	local  Local
	links  map[target]*link
}

// reconcile starts missing links and stops those that are not needed.
func (m *manager) reconcile(ctx context.Context) {
	seeds := m.uplink.deps.Seeds
	wanted, alone := m.uplink.core.wantedLinks(seeds.Addresses(), m.links)
	if alone {
		seeds.Refresh()
	}

	for t, needed := range wanted {
		if needed && m.links[t] == nil {
			m.links[t] = m.start(ctx, t)
		}
	}
	for t, l := range m.links {
		if !wanted[t] {
			l.cancel()
			delete(m.links, t)
		}
	}
}

// wantedLinks returns which targets need a link, and whether no router is attached. A regular link stays while its
// stream is attached, even if no view lists the router any more. The router closes that stream.
func (c *core) wantedLinks(seeds []string, links map[target]*link) (wanted map[target]bool, alone bool) {
	c.mu.Lock()
	defer c.mu.Unlock()

	wanted = map[target]bool{}
	for t, l := range links {
		wanted[t] = t.id != "" && c.fleet.attached[l.current()]
	}
	for _, r := range c.fleet.members(cluster.RoleRouter) {
		wanted[target{r.ID, r.Address}] = true
	}
	for _, address := range seeds {
		t := target{"", address}
		wanted[t] = c.fleet.bootstrapNeeded(links[t].current())
	}
	return wanted, len(c.fleet.attached) == 0
}

func (m *manager) start(ctx context.Context, t target) *link {
	ctx, cancel := context.WithCancel(ctx)
	l := &link{target: t, uplink: m.uplink, local: m.local, cancel: cancel}

	redialer := pump.Link{
		Name:    "edge to router",
		Address: t.address,
		Peer:    t.id,
		Dial:    m.uplink.deps.Dial,
		Stream:  l.attach,
		Log:     m.uplink.deps.Log,
	}
	m.uplink.running.Go(func() { redialer.Run(ctx) })
	return l
}

// stop ends all links and waits for them.
func (m *manager) stop() {
	for _, l := range m.links {
		l.cancel()
	}
	m.uplink.running.Wait()
}

// link connects the edge to one target until the manager cancels it. Its goroutine runs one stream at a time, and
// reconnects when that stream ends.
type link struct {
	// Static after construction.
	target
	uplink *Uplink
	local  Local
	cancel context.CancelFunc

	stream atomic.Pointer[routerStream] // of the latest stream
}

// current returns the latest stream; nil without a link or stream.
func (l *link) current() *routerStream {
	if l == nil {
		return nil
	}
	return l.stream.Load()
}

// attach runs one stream over a new connection.
func (l *link) attach(ctx context.Context, conn *grpc.ClientConn, accepted pump.Accepted) error {
	stream := newRouterStream(l.id == "", l.uplink.cfg.QueueBytes, l.uplink.deps.Calls)
	l.stream.Store(stream)
	callCtx, cancelCalls := context.WithCancel(ctx)
	defer cancelCalls()

	watch := l.uplink.deps.Watchdog.Add("delivers broadcasts")
	defer l.uplink.deps.Watchdog.Remove(watch)
	r := &receiver{link: l, stream: stream, accepted: accepted, watch: watch}

	var absencesSent uint64
	newAbsent := func() []*meshv1.AbsentRouter {
		if stream.bootstrap {
			return nil
		}
		return l.uplink.absences.changes(&absencesSent, time.Now())
	}

	newOverrides := choice.Changes(l.uplink.overrides)
	rivals := l.uplink.core.lastingRivals(stream)
	var talliesSent tally.Cursor
	err := pump.Stream[item, meshv1.AttachRequest, meshv1.AttachResponse]{
		First: &meshv1.AttachRequest{Hello: l.uplink.hello(l.id), Absent: newAbsent()},
		Queue: stream.out,
		Size:  func(it item) int { return it.size },
		Pack:  stream.pack,
		Heartbeat: func() *meshv1.AttachRequest {
			return &meshv1.AttachRequest{
				Heartbeat: true, Received: stream.received.Load(), Overrides: newOverrides(),
				Rivals: rivals(), Absent: newAbsent(),
				Tallies: l.uplink.disconnects.tallies.Changes(&talliesSent, time.Now()),
			}
		},
		Handle: func(m *meshv1.AttachResponse) error {
			watch.Begin()
			defer watch.End()
			return r.handle(callCtx, m)
		},
	}.Client(ctx, meshv1.NewMeshServiceClient(conn).Attach)

	r.end(err)
	cancelCalls()
	stream.calls.wait()

	if l.id == "" && status.Code(err) == codes.Aborted {
		return pump.ErrReplaced // a regular stream to the same router has taken over
	}
	return err
}

// receiver passes the messages of one stream to the core and the hub. The receiving goroutine of the stream owns it.
// When that goroutine has finished, the goroutine of the link calls end.
type receiver struct {
	link             *link
	stream           *routerStream
	accepted         pump.Accepted
	watch            *proc.Loop       // each delivery and each confirmed topic is a step
	next             *meshv1.Position // of the next delivery; nil until the router has sent a position
	unconfirmedBytes int              // of the deliveries since deliver last queued a confirmation
	refetches        uint64           // the router's count of them in its last report
	ping             silencePing      // that waits for its acknowledgement
	fx               effects          // reused for each message, to save allocations
}

// handle processes one batch from the router.
func (r *receiver) handle(ctx context.Context, m *meshv1.AttachResponse) error {
	u, c := r.link.uplink, r.link.uplink.core
	if m.GetHeartbeat() {
		r.stream.heartbeats.Add(1)
	}

	// The overrides precede the view, so that the edge knows them before it can become ready.
	if hello := m.GetHello(); hello != nil {
		if err := r.greet(hello); err != nil {
			return err
		}
	}
	if o := m.GetOverrides(); o != nil && u.deps.Overrides != nil {
		u.deps.Overrides.Learn(o, time.Now())
	}
	r.checkDisconnects(m)
	if v := m.GetView(); v != nil {
		if r.stream.view == nil {
			r.accepted(r.stream.id)
		}
		if ok := c.handleView(r.stream, v, &r.fx); !ok {
			return pump.ErrReplaced
		}
	}

	r.trackSilence(m)
	if report := m.GetRounds(); report != nil {
		r.handleAbsences(report)
	}

	if n := m.GetNext(); n != nil {
		r.begin(n)
	}
	if d := m.GetDeliveries(); len(d) > 0 {
		r.deliver(d)
	}
	positionChanged := m.GetNext() != nil || len(m.GetDeliveries()) > 0
	if r.next != nil && positionChanged {
		c.handleDelivered(r.stream, r.next, &r.fx)
	}

	// Acknowledgements and the fence come after the deliveries, because they imply that the hub has those. A fence is a
	// number that the edge returns to show that it has processed all earlier messages of the router.
	if acks := m.GetAcks(); len(acks) > 0 {
		c.locked(func() { c.publisher.handleAcks(r.stream, acks, &r.fx) })
	}
	if ack := m.GetInterestAck(); ack != nil {
		c.handleInterestAck(r.stream, ack, &r.fx)
	}
	if n := m.GetFence(); n != 0 {
		r.stream.push(item{fenced: n, size: fixedSize})
	}

	for _, call := range m.GetCalls() {
		if t := call.GetTally(); t != nil {
			u.disconnects.arrived(t)
		}
		r.stream.calls.begin(ctx, call)
	}

	u.apply(&r.fx, r.link.local, r.watch)
	return nil
}

// handleAbsences handles a router's report about absent routers, and about the refetches that they have caused.
func (r *receiver) handleAbsences(report *meshv1.Rounds) {
	// Only a router that has accepted a regular stream has adopted the absences in its first message.
	if r.stream.bootstrap || r.stream.view == nil {
		return
	}

	u, now := r.link.uplink, time.Now()
	before := processesOf(u.absences.reported(r.stream.router(), report.GetAbsent(), now))
	absent := processesOf(report.GetAbsent())
	u.core.locked(func() { u.core.gaps.handleAbsent(r.stream, before, absent, &r.fx) })

	if report.GetCount() != r.refetches {
		r.refetches = report.GetCount()
		u.refetches.reported(now.Add(-report.GetAge().AsDuration()), now)
	}
}

// end handles the end of the stream, or the failure to open it.
func (r *receiver) end(err error) {
	u := r.link.uplink
	r.stream.timedOut = errors.Is(err, pump.ErrUnresponsive)
	r.stream.left = errors.Is(err, pump.ErrLeaving)
	if r.stream.timedOut {
		u.absences.fellSilent(r.stream, time.Now())
	}
	if status.Code(err) == codes.DeadlineExceeded {
		r.stream.dismissed = true
		u.deps.Pauses.Blame("Routers closed the streams of the edge, and its clients may have appeared offline.")
	}

	endedBySilence := r.stream.timedOut || r.stream.dismissed
	if r.stream.view != nil && !endedBySilence {
		u.disconnects.closed(r.stream.router(), time.Now())
	}

	// After a pause of the process, this goroutine may be the first to run. The tick notices the pause before detach
	// decides whether messages may be lost.
	if r.stream.view != nil {
		u.core.tick(time.Now(), &r.fx)
	}
	u.core.detach(r.stream, &r.fx)
	if closedByPeer(err) {
		u.core.locked(func() { u.core.gaps.notePortClosed(r.link.id) })
	}
	u.apply(&r.fx, r.link.local, nil)
}

// closedByPeer reports whether the other machine has refused or closed a connection, which it does not do for a
// frozen process. gRPC keeps only the text of these errors.
func closedByPeer(err error) bool {
	text := status.Convert(err).Message()
	return grpccall.PortClosed(err) || strings.Contains(text, "connection reset") || strings.Contains(text, "EOF")
}

// begin records the position of the next delivery. The first position on a stream shows whether the router continues
// the previous stream.
func (r *receiver) begin(next *meshv1.Position) {
	if r.next == nil {
		missing := r.stream.process.cursor.begin(next)
		if missing {
			c := r.link.uplink.core
			c.locked(func() { c.gaps.reportMissed(r.stream, &r.fx) })
		}
	}
	r.next = next
}

// deliver sends deliveries to the subscribers and confirms them to the router. After a
// broken stream, old deliveries can arrive after newer messages from another router.
func (r *receiver) deliver(deliveries []*meshv1.Broadcast) {
	handle := func(b *meshv1.Broadcast) {
		r.link.uplink.deliver(r.link.local, b)
		for waited := true; waited; {
			r.watch.Begin()
			waited = r.link.local.AwaitRoom(b.GetTopic())
		}
	}
	r.stream.process.cursor.take(r.next, deliveries, handle)
	r.stream.received.Store(r.next.GetNumber() - 1)

	// The router measures the speed of this edge by its confirmations, so they cannot all wait for a heartbeat.
	for _, b := range deliveries {
		r.unconfirmedBytes += fixedSize + len(b.GetTopic()) + len(b.GetEvent()) + len(b.GetPayload())
	}
	if r.unconfirmedBytes >= queue.ProgressStep {
		r.unconfirmedBytes = 0
		r.stream.push(item{size: fixedSize})
		r.link.uplink.AwaitWriters()
	}
}

// AwaitWriters applies backpressure while the edge cannot write to its clients fast enough. Further deliveries stay
// at the router, which can reject publishes, whereas full send queues could only close sockets. The wait is limited,
// so that the router still sees progress.
func (u *Uplink) AwaitWriters() {
	behind := u.deps.Behind
	began := time.Now()
	for behind != nil && behind() && time.Since(began) < pump.HeartbeatInterval {
		<-time.After(time.Millisecond)
	}
}

// greet checks the router's hello, and passes it to the core. Only bootstrap links check the version, so that the
// upgrade of one router does not disconnect an edge that already runs.
func (r *receiver) greet(hello *meshv1.Hello) error {
	if r.link.id == "" {
		if err := version.Compatible(r.link.uplink.cfg.Version, hello.GetVersion()); err != nil {
			return fmt.Errorf("router %s: %w", hello.GetId(), err)
		}
	}
	if want := r.link.id; want != "" && want != hello.GetId() {
		return fmt.Errorf("%w: %q at %s instead of %q", errWrongRouter, hello.GetId(), r.link.address, want)
	}

	if ok := r.link.uplink.core.handleHello(r.stream, hello); !ok {
		return pump.ErrReplaced
	}
	return nil
}
