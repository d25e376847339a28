//go:build e2e

package observability

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/wsclient"
)

// member is one process.
type member struct {
	*process.Process
	serves string // address for gRPC, or for clients of an edge
	web    string // address of a router's HTTP API, or of the dashboard of a presence instance
}

// fleet consists of two routers, a presence instance and two edges. By default, they
// start no traces.
type fleet struct {
	routers, edges []*member
	presence       *member
}

// startFleet starts a fleet, which stops with the test. otlp is the address of the
// collector. config is a configuration file for routers and edges. The variables
// apply to all processes, and replace the default, SKEIN_TRACE_RATIO=0.
func startFleet(t *testing.T, otlp, config string, variables ...string) *fleet {
	t.Helper()
	tracing := []string{"--otlp-endpoint", otlp}
	if variables == nil {
		variables = []string{"SKEIN_TRACE_RATIO=0"}
	}
	configured := []string{"--config", config}
	f := &fleet{}
	start := func(program, id, admin, serves string, args ...string) *member {
		args = slices.Concat([]string{"--id", id, "--admin", admin}, args, tracing)
		m := &member{Process: process.New(t, id, process.Built(t, program), admin, args...), serves: serves}
		m.With("OTEL_BSP_SCHEDULE_DELAY=100").With(variables...).Launch(t)
		return m
	}
	gossip := process.Addresses(t, 3)
	join := strings.Join(gossip[:2], ",")
	var grpc []string
	for i, id := range []string{"router-1", "router-2"} {
		a := process.Addresses(t, 3)
		grpc = append(grpc, a[0])
		args := append([]string{"--grpc", a[0], "--http", a[2], process.OpenAPI, "--gossip", gossip[i], "--join", join}, configured...)
		f.routers = append(f.routers, start("skein-router", id, a[1], a[0], args...))
		f.routers[i].web = a[2]
	}
	a := process.Addresses(t, 3)
	f.presence = start("skein-presence", "presence-1", a[1], a[0],
		"--grpc", a[0], "--dashboard", a[2], "--gossip", gossip[2], "--join", join)
	f.presence.web = a[2]
	for _, id := range []string{"edge-a", "edge-b"} {
		a := process.Addresses(t, 3)
		args := append([]string{"--listen", a[0], "--agent", a[2], "--routers", strings.Join(grpc, ","), "--trace-clients"}, configured...)
		f.edges = append(f.edges, start("skein-edge", id, a[1], a[0], args...))
	}
	for _, m := range f.all() {
		m.AwaitReady(t)
	}
	return f
}

func (f *fleet) all() []*member { return slices.Concat(f.routers, []*member{f.presence}, f.edges) }

// client returns a gRPC client of a router.
func (m *member) client(t *testing.T) routerv1.RouterServiceClient {
	t.Helper()
	return routerv1.NewRouterServiceClient(m.conn(t))
}

func (m *member) conn(t *testing.T) *grpc.ClientConn {
	t.Helper()
	conn, err := grpc.NewClient("passthrough:///"+m.serves, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// owner returns the router that owns a topic, and the other one.
func (f *fleet) owner(t *testing.T, topic string) (owner, other *member) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), process.Patience)
	defer cancel()
	info, err := adminv1.NewAdminServiceClient(f.routers[0].conn(t)).TracePublish(ctx, &adminv1.TracePublishRequest{Topic: topic})
	if err != nil {
		t.Fatal(err)
	}
	if info.GetOwner() == f.routers[0].ID {
		return f.routers[0], f.routers[1]
	}
	return f.routers[1], f.routers[0]
}

// sample changes the sampling of a topic with skein trace. Then it checks that each router
// and edge reports the expected number of topics with their own ratio.
func (f *fleet) sample(t *testing.T, topic string, own int, flags ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), process.Patience)
	defer cancel()
	skein := exec.CommandContext(ctx, process.Built(t, "skein"), append([]string{"trace", topic,
		"--router", f.routers[0].serves, "--timeout", "20s", "-o", "json"}, flags...)...)
	out, err := skein.Output()
	if err != nil {
		t.Fatalf("skein trace %s %s: %v\n%s", topic, flags, err, out)
	}
	var output struct {
		Nodes []struct {
			Node     string
			Exported bool
			Topics   []struct{ Topics string }
		}
	}
	if err := json.Unmarshal(out, &output); err != nil {
		t.Fatal(err)
	}
	var nodes []string
	for _, n := range output.Nodes {
		nodes = append(nodes, n.Node)
		if !n.Exported || len(n.Topics) != own {
			t.Errorf("%s reports %+v", n.Node, n)
		}
	}
	if slices.Sort(nodes); !slices.Equal(nodes, []string{"edge-a", "edge-b", "router-1", "router-2"}) {
		t.Errorf("skein trace %s %s reached %q", topic, flags, nodes)
	}
}

// get requests a path from the admin port of a member.
func (m *member) get(t *testing.T, path string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), process.Patience)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+m.Admin+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultTransport.RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("%s of %s: %d %s, %v", path, m.ID, resp.StatusCode, body, err)
	}
	return string(body)
}

// browser is a socket that has joined a topic.
type browser struct {
	*wsclient.Conn
	topic string
}

// open connects to an edge and joins a topic. query is added to the URL.
func open(t *testing.T, edge *member, topic, query string) browser {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), process.Patience)
	defer cancel()
	conn, _, err := wsclient.Upgrade(ctx, edge.serves, "/socket/websocket?vsn=2.0.0"+query, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	b := browser{conn, topic}
	b.send(t, "1", "phx_join")
	b.await(t, `"status":"ok"`)
	return b
}

func (b browser) send(t *testing.T, ref, event string) {
	t.Helper()
	if err := b.Text(fmt.Sprintf(`["1",%q,%q,%q,{}]`, ref, b.topic, event)); err != nil {
		t.Fatal(err)
	}
}

// await reads frames until one contains the text.
func (b browser) await(t *testing.T, text string) {
	t.Helper()
	if err := b.SetDeadline(time.Now().Add(10 * time.Second)); err != nil {
		t.Fatal(err)
	}
	for {
		_, data, err := b.Read()
		if err != nil {
			t.Fatalf("did not receive %s: %v", text, err)
		}
		if strings.Contains(string(data), text) {
			return
		}
	}
}
