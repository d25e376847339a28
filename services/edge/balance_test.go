package edge

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/telemetry"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/edge/internal/drain"
	"github.com/skein-mesh/skein/services/edge/internal/hints"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
)

// eventually waits until cond returns true.
func eventually(t *testing.T, what string, cond func() bool) {
	t.Helper()
	again := time.NewTicker(time.Millisecond)
	defer again.Stop()
	for end := time.Now().Add(30 * time.Second); !cond(); <-again.C {
		if time.Now().After(end) {
			t.Fatalf("timeout while waiting for: %s", what)
		}
	}
}

// closing reads the close frame of a WebSocket.
func closing(t *testing.T, from *bufio.Reader) (code uint16, reason string) {
	t.Helper()
	var head [2]byte
	if _, err := io.ReadFull(from, head[:]); err != nil || head[0] != 0x88 || head[1] < 2 {
		t.Fatalf("%x, %v", head, err)
	}
	payload := make([]byte, head[1])
	if _, err := io.ReadFull(from, payload); err != nil {
		t.Fatal(err)
	}
	return binary.BigEndian.Uint16(payload), string(payload[2:])
}

// knock sends a request to e. It returns the response, and whether e closes the
// connection.
func knock(t *testing.T, method, url string) (status int, closes bool, body string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	transport := &http.Transport{}
	defer transport.CloseIdleConnections()
	resp, err := transport.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, resp.Close, string(text)
}

// agentLine returns the response to an agent-check.
func agentLine(t *testing.T, e *Edge) string {
	t.Helper()
	conn, err := net.Dial("tcp", e.deps.Agent.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	line, err := io.ReadAll(conn)
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSuffix(string(line), "\n")
}

func TestPresenceSendsWeightToLoadBalancer(t *testing.T) {
	e := serving(t)
	e.balancing.handleReportResponse("p1", &meshv1.ReportResponse{LeaseMs: 30_000})
	if e.sample().GetPolled() {
		t.Error("no load balancer has received the weight")
	}
	e.balancing.handleReportResponse("p2", &meshv1.ReportResponse{LeaseMs: 30_000, Polled: true})
	if !e.sample().GetPolled() {
		t.Error("a load balancer has received the weight from p2, but the edge does not report it")
	}
}

func TestAddressForLoadBalancers(t *testing.T) {
	listen := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 4000}
	for advertise, want := range map[string]string{"": "127.0.0.1:4000", "[10.0.0.1]:80": "10.0.0.1:80"} {
		if got := (Balance{Advertise: advertise}).address(listen); got != want {
			t.Errorf("with advertise %q: got %s, want %s", advertise, got, want)
		}
	}
}

func TestEdgeFollowsHints(t *testing.T) {
	e := serving(t)
	first := connect(t, e)
	connect(t, e)
	if s := e.sample(); s.GetWeight() != 100 || s.GetPlanner() != "" || s.GetPolled() || s.GetConnections() != 2 {
		t.Errorf("before: %v", s)
	}
	e.balancing.handleReportResponse("p1", &meshv1.ReportResponse{
		LeaseMs: 30_000, Hint: &meshv1.Hint{Weight: 42, MovedUntil: 1, Rate: 100}, Overrides: &fleetv1.Overrides{Seq: 3, Instance: "p2"},
	})
	if code, reason := closing(t, first); code != 1012 || reason != "rebalance" {
		t.Errorf("closed with %d %q", code, reason)
	}
	eventually(t, "the move is counted", func() bool { return e.sample().GetMoved() > 0 })
	if line := agentLine(t, e); line != "up ready 42%" {
		t.Errorf("the agent responded %q", line)
	}
	s := e.sample()
	want := &fleetv1.Edge{
		Id: "e1", Incarnation: e.incarnation, Version: s.GetVersion(), State: fleetv1.EdgeState_EDGE_STATE_STARTING,
		Address: e.deps.Clients.Addr().String(), Group: "blue", Revision: "r7", Capacity: 150, Connections: 1, Opened: 2, Moved: 1, View: s.GetView(),
		Weight: 42, Polled: true, Planner: "p1", Overrides: &fleetv1.Overrides{Seq: 3, Instance: "p2"},
		UptimeMs: s.GetUptimeMs(), WeightAgeMs: s.GetWeightAgeMs(), PollAgeMs: s.GetPollAgeMs(),
	}
	if !proto.Equal(s, want) {
		t.Errorf("got %v, want %v", s, want)
	}
	if s.GetWeightAgeMs() > s.GetUptimeMs() {
		t.Errorf("the weight is %d ms old, but the edge only %d ms", s.GetWeightAgeMs(), s.GetUptimeMs())
	}
	e.balancing.handleReportResponse("p1", &meshv1.ReportResponse{LeaseMs: 30_000}) // it is not the planner any more
	if line := agentLine(t, e); line != "up ready 100%" {
		t.Errorf("the agent responded %q", line)
	}
	if s := e.sample(); s.GetConnections() != 1 || s.GetMoved() != 1 || s.GetPlanner() != "" {
		t.Errorf("after: %v", s)
	}
}

func TestOperatorDrainsAndUndrains(t *testing.T) {
	e := serving(t)
	socket := connect(t, e)
	overrides := func(seq uint64, drains ...*fleetv1.Drain) {
		e.balancing.handleReportResponse("p1", &meshv1.ReportResponse{Overrides: &fleetv1.Overrides{Seq: seq, Drains: drains}})
	}
	clients := "http://" + e.deps.Clients.Addr().String()
	admin := "http://" + e.deps.Admin.Addr().String()
	overrides(1, &fleetv1.Drain{Edge: "e1", Incarnation: e.incarnation})
	if !errors.Is(e.Ready(), errDraining) {
		t.Errorf("ready: %v", e.Ready())
	}
	if code, reason := closing(t, socket); code != 1012 || reason != "drain" {
		t.Errorf("closed with %d %q", code, reason)
	}
	for _, path := range []string{"/socket/websocket?vsn=2.0.0", "/socket/longpoll?vsn=2.0.0"} {
		if status, closes, _ := knock(t, http.MethodGet, clients+path); status != http.StatusServiceUnavailable || !closes {
			t.Errorf("%s: %d, closes: %t", path, status, closes)
		}
	}
	for _, port := range []string{admin, clients} {
		if status, _, body := knock(t, http.MethodGet, port+"/readyz"); status != http.StatusServiceUnavailable || body != "draining\n" {
			t.Errorf("readyz: %d %q", status, body)
		}
	}
	if line := agentLine(t, e); line != "up drain 1%" {
		t.Errorf("the agent responded %q", line)
	}
	if s := e.sample(); s.GetState() != fleetv1.EdgeState_EDGE_STATE_DRAINING || s.GetWeight() != 0 || s.GetMoved() != 0 || s.GetConnections() != 0 {
		t.Errorf("reports %v", s)
	}
	overrides(2)
	if line := agentLine(t, e); line != "up ready 100%" || errors.Is(e.Ready(), errDraining) {
		t.Errorf("the agent responded %q, ready: %v", line, e.Ready())
	}
	eventually(t, "the edge accepts clients again", func() bool {
		status, _, _ := knock(t, http.MethodGet, clients+"/socket/longpoll?vsn=2.0.0")
		return status == http.StatusOK
	})
	connect(t, e)
}

func TestDrainEndsPolls(t *testing.T) {
	e := serving(t)
	url := "http://" + e.deps.Clients.Addr().String() + "/socket/longpoll?vsn=2.0.0"
	_, _, opened := knock(t, http.MethodGet, url)
	_, token, _ := strings.Cut(opened, `"token":"`)
	token, _, ok := strings.Cut(token, `"`)
	if !ok {
		t.Fatalf("opened with %s", opened)
	}
	responded := make(chan string, 1)
	go func() {
		_, _, body := knock(t, http.MethodGet, url+"&token="+token)
		responded <- body
	}()
	eventually(t, "the poll is waiting", func() bool {
		for c := range e.clients.conns {
			return c.Info().Transport == transport.LongPoll && c.Info().IdleTime == 0
		}
		return false
	})
	order := &fleetv1.Overrides{Seq: 1, Drains: []*fleetv1.Drain{{Edge: "e1", Incarnation: e.incarnation}}}
	e.balancing.handleReportResponse("p1", &meshv1.ReportResponse{Overrides: order})
	if body := <-responded; !strings.Contains(body, `"status":500`) {
		t.Errorf("the response to the poll is %s", body)
	}
	eventually(t, "the only connection has ended", func() bool {
		return e.clients.opened() == 1 && e.clients.count() == 0
	})
}

func TestAgentChecksAreCounted(t *testing.T) {
	reader := sdkmetric.NewManualReader()
	e := servingWith(t, func(_ *Config, d *Deps) {
		d.Telemetry.Meter = sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter("test")
	})
	agentLine(t, e)
	agentLine(t, e)
	eventually(t, "the metric has two checks", func() bool {
		var all metricdata.ResourceMetrics
		if err := reader.Collect(t.Context(), &all); err != nil {
			t.Fatal(err)
		}
		return slices.ContainsFunc(all.ScopeMetrics[0].Metrics, func(m metricdata.Metrics) bool {
			sum, _ := m.Data.(metricdata.Sum[int64])
			return m.Name == "skein.edge.agent.checks" && sum.DataPoints[0].Value == 2
		})
	})
}

func TestWeightFollowsUnreachableRoutersAndTheDrain(t *testing.T) {
	tel, now := telemetry.Nop(), time.Now()
	d, err := drain.New(drain.Config{}, drain.Deps{Open: func() int { return 0 }, Changed: func() {}, Log: tel.Log, Meter: tel.Meter})
	if err != nil {
		t.Fatal(err)
	}
	var unreachable []string
	b := &balancing{
		hints: hints.New("e1", 1, now), drain: d, overload: &overload{connections: func() (int, int) { return 0, 100 }},
		unreachable: func() ([]string, time.Time) { return unreachable, now },
	}

	weights := []uint32{b.agentStatus(now).weight}
	unreachable = []string{"r1"}
	weights = append(weights, b.agentStatus(now).weight)
	b.Learn(&fleetv1.Overrides{Seq: 1, Drains: []*fleetv1.Drain{{Edge: "e1", Incarnation: 1}}}, now)
	weights = append(weights, b.agentStatus(now).weight)
	if want := []uint32{100, 10, 0}; !slices.Equal(weights, want) {
		t.Errorf("got the weights %v, want %v", weights, want)
	}
}
