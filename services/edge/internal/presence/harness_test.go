package presence_test

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/skein-mesh/skein/internal/cluster"
	meshrpc "github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/services/edge/internal/presence"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
	service "github.com/skein-mesh/skein/services/presence"
)

// fleet runs presence instances and edges on an in-memory network.
type fleet struct {
	t        *testing.T
	registry *cluster.Registry
	unlisted atomic.Bool // no router has reported the instances yet

	mu           sync.Mutex
	instances    map[string]*instance // by address
	incarnations uint64
}

type instance struct {
	member   cluster.Member
	listener *bufconn.Listener
	stop     func() // returns when the instance has stopped
}

func inBubble(t *testing.T, f func(f *fleet)) {
	t.Helper()
	testkit.Bubble(t, func(t *testing.T) {
		f(&fleet{t: t, registry: cluster.NewRegistry(), instances: map[string]*instance{}})
	})
}

func (f *fleet) dial(address string) (*grpc.ClientConn, error) {
	return meshrpc.Dial("passthrough:///"+address, grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
		f.mu.Lock()
		i := f.instances[address]
		f.mu.Unlock()
		if i == nil {
			return nil, errors.New("connection refused")
		}
		return i.listener.DialContext(ctx)
	}))
}

// members returns the instances, as routers report them.
func (f *fleet) members() (all []cluster.Member) {
	if f.unlisted.Load() {
		return nil
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	for _, i := range f.instances {
		all = append(all, i.member)
	}
	cluster.Sort(all)
	return all
}

// presence starts an instance, and returns when it is ready.
func (f *fleet) presence(id string) *instance {
	f.t.Helper()
	f.incarnations++
	member := cluster.Member{ID: id, Incarnation: f.incarnations, Role: cluster.RolePresence, State: cluster.StateJoining, Address: id + ":6000"}
	local := f.registry.Member(member)
	listener := bufconn.Listen(1 << 16)
	p, err := service.New(service.Default(), service.Deps{Listener: listener, Membership: local, Dial: f.dial, Telemetry: telemetry.Nop()})
	if err != nil {
		f.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(f.t.Context())
	known, leave := context.WithCancel(f.t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = local.Run(known) })
	running.Go(func() { _ = p.Run(ctx); leave() })
	synctest.Wait()
	member.State = cluster.StateReady
	i := &instance{member: member, listener: listener}
	i.stop = func() {
		f.mu.Lock()
		delete(f.instances, member.Address)
		f.mu.Unlock()
		cancel()
		running.Wait()
	}
	f.mu.Lock()
	f.instances[member.Address] = i
	f.mu.Unlock()
	return i
}

// edge is a tracker with its channels.
type edge struct {
	paused  atomic.Bool
	fleet   *fleet
	tracker *presence.Tracker
	stop    func() // returns when the edge has stopped
	reader  *sdkmetric.ManualReader
	limits  *steps.Recent

	mu       sync.Mutex
	channels map[string][]*channelOf // by topic
}

// channelOf is a channel that records its events.
type channelOf struct {
	edge  *edge
	topic string
	got   []string
}

// Push implements [session.Watcher].
func (c *channelOf) Push(event string, payload []byte) {
	c.edge.mu.Lock()
	defer c.edge.mu.Unlock()
	c.got = append(c.got, short(event, payload))
}

func short(event string, payload []byte) string {
	return strings.TrimPrefix(event, "presence_") + " " + string(payload)
}

func (e *edge) deliver(b channel.Broadcast) int {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, c := range e.channels[b.Topic] {
		c.got = append(c.got, short(b.Event, b.Payload))
	}
	return len(e.channels[b.Topic])
}

func (f *fleet) edge(id string) *edge {
	f.t.Helper()
	return f.narrowEdge(id, presence.Default(id, 1).QueueBytes)
}

// narrowEdge returns an edge with a small queue for each presence instance.
func (f *fleet) narrowEdge(id string, queueBytes int) *edge {
	f.t.Helper()
	f.incarnations++
	e := &edge{fleet: f, reader: sdkmetric.NewManualReader(), channels: map[string][]*channelOf{}}
	cfg := presence.Default(id, f.incarnations)
	cfg.QueueBytes = queueBytes
	if err := cfg.Validate(); err != nil {
		f.t.Fatal(err)
	}
	tel := telemetry.Nop()
	e.limits = steps.NewRecent(tel.Log)
	var err error
	e.tracker, err = presence.New(cfg, presence.Deps{
		Members: f.members, Dial: f.dial, Deliver: e.deliver, Log: tel.Log, Limits: e.limits, Paused: e.paused.Load,
		Meter: sdkmetric.NewMeterProvider(sdkmetric.WithReader(e.reader)).Meter("test"),
	})
	if err != nil {
		f.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(f.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := e.tracker.Run(ctx); err != nil {
			f.t.Error(err)
		}
	})
	e.stop = func() { cancel(); running.Wait() }
	return e
}

func (e *edge) join(topic, key string) *channelOf {
	c := &channelOf{edge: e, topic: topic}
	e.mu.Lock()
	e.channels[topic] = append(e.channels[topic], c)
	e.mu.Unlock()
	var p *protocol.Presence
	if key != "" {
		p = &protocol.Presence{Key: key}
	}
	e.tracker.Enter(topic, c, 100, p)
	return c
}

func (e *edge) leave(c *channelOf) { e.gone(c, false) }

// move closes a channel whose client moves to another edge.
func (e *edge) move(c *channelOf) { e.gone(c, true) }

func (e *edge) gone(c *channelOf, moving bool) {
	e.mu.Lock()
	e.channels[c.topic] = slices.DeleteFunc(e.channels[c.topic], func(o *channelOf) bool { return o == c })
	e.mu.Unlock()
	e.tracker.Leave(c.topic, c, moving)
}

// wait advances the virtual time.
func wait(d time.Duration) {
	time.Sleep(d) // virtual time
	synctest.Wait()
}

// gets checks the events since the last call, without the refs.
func (c *channelOf) gets(want ...string) {
	c.edge.fleet.t.Helper()
	got := c.received()
	if !slices.Equal(got, want) {
		c.edge.fleet.t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// received returns the events since the last call. Each ref is replaced by R.
func (c *channelOf) received() []string {
	c.edge.mu.Lock()
	defer c.edge.mu.Unlock()
	got := make([]string, 0, len(c.got))
	for _, text := range c.got {
		got = append(got, refs.ReplaceAllString(text, `"$1":R`))
	}
	c.got = nil
	return got
}

func (c *channelOf) forget() {
	c.edge.mu.Lock()
	defer c.edge.mu.Unlock()
	c.got = nil
}

// metrics returns all metrics by name and attribute.
func (e *edge) metrics() map[string]int64 {
	var all metricdata.ResourceMetrics
	if err := e.reader.Collect(e.fleet.t.Context(), &all); err != nil {
		e.fleet.t.Fatal(err)
	}
	got := map[string]int64{}
	note := func(name string, points []metricdata.DataPoint[int64]) {
		for _, p := range points {
			key := name
			for _, label := range p.Attributes.ToSlice() {
				key += " " + label.Value.AsString()
			}
			got[key] = p.Value
		}
	}
	for _, scope := range all.ScopeMetrics {
		for _, m := range scope.Metrics {
			switch data := m.Data.(type) {
			case metricdata.Gauge[int64]:
				note(m.Name, data.DataPoints)
			case metricdata.Sum[int64]:
				note(m.Name, data.DataPoints)
			}
		}
	}
	return got
}
