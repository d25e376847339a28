package cli

import (
	"bytes"
	"context"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/pkg/version"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// result of one run of the program.
type result struct {
	code           int
	stdout, stderr string
}

// skein runs the program with arguments, variables and an input.
func skein(t *testing.T, env map[string]string, stdin string, args ...string) result {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var stdout, stderr bytes.Buffer
	code := Main(ctx, Env{
		Args: args, Getenv: func(name string) string { return env[name] },
		Stdin: strings.NewReader(stdin), Stdout: &stdout, Stderr: &stderr,
	})
	return result{code, stdout.String(), stderr.String()}
}

// idleRoot returns all commands, for tests that run none.
func idleRoot() *cobra.Command { return newRoot(&output.Printer{}, &command.Client{}, &command.Env{}) }

// compare is [testkit.CompareFile]; what differs from run to run is replaced first, as
// replace says.
func compare(t *testing.T, name, got string, replace ...string) {
	t.Helper()
	for i := 0; i+1 < len(replace); i += 2 {
		got = regexp.MustCompile(replace[i]).ReplaceAllString(got, replace[i+1])
	}
	testkit.CompareFile(t, name, got)
}

// serve runs a gRPC server on the loopback until the test ends.
func serve(t *testing.T, register func(*grpc.Server)) (address string) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := rpc.NewServer(telemetry.Nop(), telemetry.Nop().Log)
	register(server)
	go server.Serve(listener)
	t.Cleanup(server.Stop)
	return listener.Addr().String()
}

// fakeRouter answers what its functions say.
type fakeRouter struct {
	adminv1.UnimplementedAdminServiceServer
	routerv1.UnimplementedRouterServiceServer

	members   func() (*adminv1.ListMembersResponse, error)
	publish   func(*routerv1.PublishRequest) (*routerv1.PublishResponse, error)
	subscribe func(*routerv1.SubscribeRequest, routerv1.RouterService_SubscribeServer) error
	history   func(*routerv1.HistoryRequest) (*routerv1.HistoryResponse, error)

	disconnect    func(*routerv1.DisconnectRequest) (*routerv1.DisconnectResponse, error)
	closeChannels func(*routerv1.CloseChannelsRequest) (*routerv1.CloseChannelsResponse, error)
}

func (f *fakeRouter) History(_ context.Context, r *routerv1.HistoryRequest) (*routerv1.HistoryResponse, error) {
	return f.history(r)
}

func (f *fakeRouter) ListMembers(context.Context, *adminv1.ListMembersRequest) (*adminv1.ListMembersResponse, error) {
	return f.members()
}

func (f *fakeRouter) Publish(_ context.Context, r *routerv1.PublishRequest) (*routerv1.PublishResponse, error) {
	return f.publish(r)
}

func (f *fakeRouter) Subscribe(r *routerv1.SubscribeRequest, stream routerv1.RouterService_SubscribeServer) error {
	return f.subscribe(r, stream)
}

func (f *fakeRouter) Disconnect(_ context.Context, r *routerv1.DisconnectRequest) (*routerv1.DisconnectResponse, error) {
	return f.disconnect(r)
}

func (f *fakeRouter) CloseChannels(_ context.Context, r *routerv1.CloseChannelsRequest) (*routerv1.CloseChannelsResponse, error) {
	return f.closeChannels(r)
}

// routing runs a fake router and returns the variables that lead to it.
func routing(t *testing.T, f *fakeRouter) map[string]string {
	t.Helper()
	address := serve(t, func(s *grpc.Server) {
		adminv1.RegisterAdminServiceServer(s, f)
		routerv1.RegisterRouterServiceServer(s, f)
	})
	return map[string]string{"SKEIN_ROUTER": address}
}

// fakePresence sends what it is told to each watcher.
type fakePresence struct {
	fleetv1.UnimplementedFleetServiceServer

	fleets []*fleetv1.Fleet
}

func (f *fakePresence) List(context.Context, *fleetv1.ListRequest) (*fleetv1.ListResponse, error) {
	return &fleetv1.ListResponse{Fleet: f.fleets[0]}, nil
}

func (f *fakePresence) Watch(_ *fleetv1.WatchRequest, stream fleetv1.FleetService_WatchServer) error {
	for _, fleet := range f.fleets {
		if err := stream.Send(&fleetv1.WatchResponse{Fleet: fleet}); err != nil {
			return err
		}
	}
	<-stream.Context().Done()
	return nil
}

// unusedAddress is an address where nothing listens.
func unusedAddress(t *testing.T) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	return listener.Addr().String()
}

func TestUsageErrorsExitTwo(t *testing.T) {
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{"pubish"}, `unknown command "pubish" (did you mean publish?)`},
		{[]string{"nonsense", "--help"}, `unknown command "nonsense"`},
		{[]string{"rebalance", "nonsense", "--help"}, `unknown command "nonsense"`},
		{[]string{"help", "nonsense"}, `unknown command "nonsense"`},
		{[]string{"bench", "fan"}, `unknown command "fan" (did you mean fanout?)`},
		{[]string{"--nothing"}, "unknown flag: --nothing"},
		{[]string{"topic"}, "missing argument: TOPIC\nSee: skein topic --help"},
		{[]string{"topic", "a", "b"}, `unexpected argument "b"`},
		{[]string{"topic", "phoenix"}, "reserved for the protocol"},
		{[]string{"tail", "*", ""}, "must be 1 to 1024 bytes"},
		{[]string{"tail", "t", "--failure-timeout", "1m"}, "failure-timeout: must be 3s to 20s, got 1m0s"},
		{[]string{"tail"}, "missing argument: TOPIC"},
		{[]string{"tail", "t", "--last", "1001"}, "must be 1 to 1000"},
		{[]string{"tail", "t", "news:*", "--last", "1"}, `replace "news:*" with a topic`},
		{[]string{"members", "-o", "xml", "--timeout=-1s", "--router=", "--presence="}, "bad configuration, 4 problems:\n"},
		{[]string{"publish", "t", "phx_join", "[1]"}, "event: \"phx_join\" is reserved for the protocol\npayload: must be a JSON object"},
		{[]string{"publish", "t", "e", "{\"a\":"}, "payload: not JSON: unexpected end of JSON input at byte 5"},
		{[]string{"publish", "t", "e", "null"}, "payload: must be a JSON object"},
		{[]string{"publish", "t", "e", "{\"a\":\"\xff\"}"}, "payload: not UTF-8"},
		{[]string{"kick"}, "use one of --user USER and --connection ID, or --topic TOPIC --all-users"},
		{[]string{"kick", "--topic", "room:1", "--user", ""}, "use one of --user USER, --connection ID and --all-users"},
		{[]string{"kick", "--all-users"}, "all-users: needs --topic TOPIC"},
		{[]string{"kick", "alice"}, `unexpected argument "alice"`},
		{[]string{"kick", "--connection", "e1", "--topic", "phoenix"}, "connection: \"e1\" is not the id of a connection; skein conns --topic TOPIC lists them\ntopic: "},
		{[]string{"rebalance", "plans"}, `unknown command "plans" (did you mean plan?)`},
		{[]string{"rebalance", "status", "a", "b"}, `unexpected argument "b"`},
		{[]string{"drain"}, "missing argument: EDGE\nSee: skein drain --help"},
		{[]string{"rollout", "--from", "blue"}, "to: missing; name a group of edges with --to GROUP\nSee: skein rollout --help"},
		{[]string{"rollout", "--from=a b", "--to=c", "--rate=fast"}, "from: \"a b\" is not a valid group; use letters, digits, '-', '.' and '_'\nrate: \"fast\" is not a rate"},
		{[]string{"rollout", "--from=a", "--to=a"}, `from, to: both are "a"; name two groups`},
		{[]string{"rollout", "stop"}, `unknown command "stop"`},
		{[]string{"config", "show", "edgy"}, `unknown service "edgy"; use edge, router, presence, dev`},
		{[]string{"config", "show", "edge", "--config", "/nowhere"}, "/nowhere"},
		{[]string{"bench", "fanout", "--via=post", "--topics=0"}, "bad configuration, 2 problems:\n"},
		{[]string{"bench", "presence", "--users=10", "--topics=6"}, "users: 10 are fewer than 2 in each of 6 topics"},
		{[]string{"dev", "--listen=x", "--grpc=y"}, "bad configuration, 2 problems:\n"},
	} {
		got := skein(t, nil, "", c.args...)
		if got.code != 2 || !strings.Contains(got.stderr, c.want) || got.stdout != "" {
			t.Errorf("%q: exit %d, want 2 with %q, got\n%s%s", c.args, got.code, c.want, got.stderr, got.stdout)
		}
	}
}

func TestNoServer(t *testing.T) {
	first, second := unusedAddress(t), unusedAddress(t)
	env := map[string]string{"SKEIN_ROUTER": first + "," + second, "SKEIN_PRESENCE": first}
	for _, args := range [][]string{{"members"}, {"topic", "t"}, {"publish", "t", "e"}, {"tail", "t"}, {"kick", "--user", "u"}} {
		got := skein(t, env, "", args...)
		if got.code != 1 || got.stdout != "" || !strings.Contains(got.stderr, "cannot reach a router at "+first+", "+second) ||
			!strings.Contains(got.stderr, "connection refused") || !strings.Contains(got.stderr, "--router HOST:PORT") {
			t.Errorf("%q: exit %d\n%s", args, got.code, got.stderr)
		}
	}
	for _, args := range [][]string{
		{"top"}, {"top", "--once"}, {"top", "-o", "json"}, {"rebalance", "plan"}, {"rebalance", "apply"}, {"rebalance", "pause"},
		{"rebalance", "history"}, {"rebalance", "status"}, {"drain", "e"}, {"drain", "e", "--undo"},
		{"rollout", "--from=a", "--to=b"}, {"rollout", "abort"}, {"rollout", "status"},
	} {
		got := skein(t, env, "", args...)
		if got.code != 1 || !strings.Contains(got.stderr, "cannot reach a presence instance at "+first) || !strings.Contains(got.stderr, "--presence HOST:PORT") {
			t.Errorf("%q: exit %d\n%s", args, got.code, got.stderr)
		}
	}
}

func TestTheFirstThatRespondsIsCalled(t *testing.T) {
	_, env := administering(t)
	env["SKEIN_ROUTER"] = unusedAddress(t) + "," + env["SKEIN_ROUTER"]
	if got := skein(t, env, "", "topic", "empty"); got.code != 0 {
		t.Errorf("exit %d\n%s", got.code, got.stderr)
	}
}

func TestHelpVersionAndCompletion(t *testing.T) {
	for _, c := range []struct {
		want string
		args []string
	}{
		{"Inspect a fleet:\n  doctor ", nil},
		{"Inspect a fleet:\n  doctor ", []string{"--help"}},
		{"skein topic TOPIC", []string{"help", "topic"}},
		{"skein topic TOPIC", []string{"topic", "--help"}},
		{"Available Commands:", []string{"bench"}},
		{"Available Commands:", []string{"config"}},
		{"Available Commands:", []string{"rebalance"}},
		{"Available Commands:", []string{"rollout"}},
		{"--interval duration", []string{"top", "--help"}},
		{"skein " + version.Version + " (go", []string{"version"}},
		{"skein " + version.Version + "\n", []string{"--version"}},
		{`"version": "` + version.Version + `"`, []string{"version", "-o", "json"}},
		{"bash completion", []string{"completion", "bash"}},
		{"presence", []string{"__complete", "config", "show", ""}},
		{"--grpc\t", []string{"__complete", "dev", "--gr"}},
		{"json\n", []string{"__complete", "members", "-o", ""}},
		{"publish\t", []string{"__complete", "help", "pub"}},
	} {
		if got := skein(t, nil, "", c.args...); got.code != 0 || !strings.Contains(got.stdout, c.want) {
			t.Errorf("%q: exit %d, no %q in\n%s%s", c.args, got.code, c.want, got.stdout, got.stderr)
		}
	}
}

func TestConfig(t *testing.T) {
	docs := skein(t, nil, "", "config", "docs").stdout
	for _, want := range []string{"## skein-edge\n", "## skein-router\n", "## skein-presence\n", "## skein dev\n", "`--max-moves-per-second`", "| `--listen` | `SKEIN_LISTEN` | `listen` | `127.0.0.1:4000` |"} {
		if !strings.Contains(docs, want) {
			t.Errorf("no %q in\n%s", want, docs)
		}
	}
	file := filepath.Join(t.TempDir(), "edge.yaml")
	if err := os.WriteFile(file, []byte("id: e7\nagent: ''\nnamespaces: []\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	got := skein(t, map[string]string{"PORT": "8080"}, "", "config", "show", "edge", "--config", file)
	for _, want := range []string{"\nlisten: \":8080\"\n", "\nid: \"e7\"\n", "\nagent: \"\"\n"} {
		if !strings.Contains("\n"+got.stdout, want) {
			t.Errorf("no %q in\n%s%s", want, got.stdout, got.stderr)
		}
	}
}
