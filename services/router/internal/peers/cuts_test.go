package peers

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/exchange"
	"github.com/skein-mesh/skein/services/router/internal/fanout"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

func TestCutPrecedesTheDeliveriesOfItsMessage(t *testing.T) {
	kinds := map[rune]outItem{
		'd': {delivery: &meshv1.Broadcast{}},
		'c': {control: &meshv1.PeerRequest{Cuts: []uint64{7}}},
		'r': {control: &meshv1.PeerRequest{Released: 1}},
	}
	for queued, want := range map[string]int{"ccdd": 4, "dc": 1, "drc": 2, "rcdr": 4, "cdcd": 2} {
		var items []outItem
		for _, kind := range queued {
			items = append(items, kinds[kind])
		}
		if got := itemsThatFit(items); got != want {
			t.Errorf("%s: the first message has %d items, want %d", queued, got, want)
		}
	}
}

func TestEachReportAloneReachesTheExchangeOfThePeer(t *testing.T) {
	for _, m := range []*meshv1.PeerRequest{
		{Cuts: []uint64{7}}, {Absence: &meshv1.Absence{}}, {StoreReach: &meshv1.StoreReach{Percent: 50}},
		{Histories: []*meshv1.HistoryPart{{}}}, {NoHistories: 1},
	} {
		if got := packRequest([]outItem{{control: m}}); !proto.Equal(got, m) || !hasState(got) {
			t.Errorf("got %v, which has state: %t; want %v", got, hasState(got), m)
		}
	}
	if hasState(&meshv1.PeerRequest{Deliveries: []*meshv1.Broadcast{{}}}) {
		t.Error("a delivery counts as state, and would lock the whole exchange")
	}
}

type peerService struct {
	meshv1.UnimplementedMeshServiceServer

	mesh *Mesh
}

func (s peerService) Peer(stream meshv1.MeshService_PeerServer) error { return s.mesh.Peer(stream) }

// ports has the listener of each router by its id.
type ports map[string]*bufconn.Listener

func (p ports) dial(id string) (*grpc.ClientConn, error) {
	return rpc.Dial("passthrough:///"+id,
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return p[id].DialContext(ctx) }))
}

// start runs a router. status may be nil.
func (p ports) start(t *testing.T, gossip *cluster.Local, status *ownership.Status) *exchange.Exchange {
	t.Helper()
	id := gossip.Self().ID
	x := exchange.New(exchange.Options{ID: id, Now: time.Now})
	m := New(x, Config{
		Self: &meshv1.Hello{Id: id, Incarnation: 1}, QueueBytes: DefaultQueueBytes, Membership: gossip,
		Dial: p.dial, Log: telemetry.Nop().Log, Status: status,
	})
	server := rpc.NewServer(telemetry.Nop(), telemetry.Nop().Log)
	meshv1.RegisterMeshServiceServer(server, peerService{mesh: m})
	go func() { _ = server.Serve(p[id]) }()
	go func() { _ = gossip.Run(t.Context()) }()
	go func() { _ = m.Run(t.Context()) }()
	go func() {
		for wait.Sleep(t.Context(), exchange.TickInterval) {
			x.Tick()
		}
	}()
	t.Cleanup(server.Stop)
	time.Sleep(5 * time.Second) // virtual time
	return x
}

// sink is a subscription, and the origin of publishes.
type sink struct {
	fanout.Sink

	gate fanout.Gate
	mu   sync.Mutex
	got  []string
}

func (s *sink) note(event string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.got = append(s.got, event)
}

// String lists the events, with one word for a series of deliveries.
func (s *sink) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	repeated := func(a, b string) bool { return a == "delivered" && b == "delivered" }
	return strings.Join(slices.CompactFunc(slices.Clone(s.got), repeated), " ")
}

func (s *sink) Gate() *fanout.Gate         { return &s.gate }
func (s *sink) InterruptedBy(string)       { s.Interrupted() }
func (s *sink) Established()               { s.note("established") }
func (s *sink) Interrupted()               { s.note("interrupted") }
func (*sink) Done(uint64, publish.Outcome) {}

func (s *sink) Deliver(*meshv1.Broadcast) bool {
	s.note("delivered")
	return true
}

// Gossip can be early or late, so the new peer itself says whether it has served without the subscription.
func TestOnlyAPeerThatHasServedInterruptsSubscriptions(t *testing.T) {
	const calm, interrupted = "established delivered", "established interrupted delivered"
	for name, tc := range map[string]struct {
		gossip cluster.State
		own    *ownership.State
		want   string
	}{
		"joining":            {cluster.StateJoining, nil, calm},
		"ready":              {cluster.StateReady, nil, interrupted},
		"ready a moment ago": {cluster.StateReady, new(ownership.StateJoining), calm},
		"in standby":         {cluster.StateJoining, new(ownership.StateStandby), interrupted},
	} {
		testkit.Bubble(t, func(t *testing.T) {
			t.Cleanup(func() { time.Sleep(time.Minute) }) // virtual time, until the timers of gRPC have ended
			registry, p := cluster.NewRegistry(), ports{"a": bufconn.Listen(1 << 16), "b": bufconn.Listen(1 << 16)}
			a, s := p.start(t, registry.Member(router("a", "a")), nil), &sink{}
			if _, err := a.Subscribe(fanout.Filter{Prefix: true}, s); err != nil {
				t.Fatal(err)
			}
			var status *ownership.Status
			if tc.own != nil {
				status = &ownership.Status{}
				status.Enter(*tc.own)
			}
			member := router("b", "b")
			member.State = tc.gossip
			gossip := registry.Member(member)
			b := p.start(t, gossip, status)
			if err := gossip.SetState(cluster.StateReady); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second) // virtual time
			for i := range 20 {
				topic := strings.Repeat("t", i+1)
				if ring.New(ring.Member{ID: "a", Incarnation: 1}, ring.Member{ID: "b", Incarnation: 1}).Owner(topic) == "b" {
					b.Publish(exchange.FromBackend, s, &meshv1.Publish{Broadcast: &meshv1.Broadcast{Topic: topic, Event: "e"}})
				}
			}
			time.Sleep(time.Second) // virtual time
			if got := s.String(); got != tc.want {
				t.Errorf("%s: got %q, want %q", name, got, tc.want)
			}
		})
	}
}
