package cli

import (
	"context"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

// fakeAdmin is a router that knows the edges e1 and e2, and itself as r1.
type fakeAdmin struct {
	adminv1.UnimplementedAdminServiceServer

	asked proto.Message // last
}

func (f *fakeAdmin) ListMembers(context.Context, *adminv1.ListMembersRequest) (*adminv1.ListMembersResponse, error) {
	return &adminv1.ListMembersResponse{
		Self: "r1", Members: []*adminv1.Member{{Id: "r1", Role: adminv1.Role_ROLE_ROUTER}},
		Edges: []*adminv1.AttachedEdge{{Id: "e1"}, {Id: "e2"}},
	}, nil
}

func (f *fakeAdmin) ListConnections(_ context.Context, r *adminv1.ListConnectionsRequest) (*adminv1.ListConnectionsResponse, error) {
	f.asked = r
	if r.GetTopic() == "empty" {
		return &adminv1.ListConnectionsResponse{Edges: 1}, nil
	}
	return &adminv1.ListConnectionsResponse{
		Matched: 20, Edges: 2, Unresponsive: []*adminv1.UnresponsiveEdge{{Edge: "e3", Reason: "it did not answer"}},
		Connections: []*adminv1.ConnectionInfo{aConnection(), {
			Edge: "e2", ConnectionId: "e2/mjd1q2k8/7", User: "eve\x1b[2J", Transport: "longpoll", Mount: "/socket", Address: "::1", Age: durationpb.New(25 * time.Hour), QueueBytes: 3,
		}},
	}, nil
}

const aConnectionID = "e1/mjd1q2k8/1009"

func aConnection() *adminv1.ConnectionInfo {
	return &adminv1.ConnectionInfo{
		Edge: "e1", ConnectionId: aConnectionID, Transport: "websocket", Mount: "/socket", Address: "10.0.0.9",
		Age: durationpb.New(61 * time.Second), IdleTime: durationpb.New(2 * time.Second),
		QueueBytes: 4096, PendingPushes: 2, Closing: true, Channels: 2, Topics: []string{"room:1", "room:\x1b"},
	}
}

func (f *fakeAdmin) GetConnection(_ context.Context, r *adminv1.GetConnectionRequest) (*adminv1.GetConnectionResponse, error) {
	if r.GetConnectionId() != aConnectionID {
		return nil, status.Error(codes.NotFound, "it may have ended")
	}
	return &adminv1.GetConnectionResponse{Connection: aConnection()}, nil
}

func (f *fakeAdmin) TracePublish(_ context.Context, r *adminv1.TracePublishRequest) (*adminv1.TracePublishResponse, error) {
	resp := &adminv1.TracePublishResponse{Topic: r.GetTopic(), Router: "r1", Owner: "r2", View: 0xaa}
	if r.GetTopic() != "empty" {
		resp.Receivers = []*adminv1.TraceReceiver{
			{Id: "e1", Reason: adminv1.TraceReason_TRACE_REASON_INTEREST, Channels: 3},
			{Id: "e2", Reason: adminv1.TraceReason_TRACE_REASON_FLOOD, Problem: "it did not answer"},
			{Id: "e3", Reason: adminv1.TraceReason_TRACE_REASON_MISSED, Channels: 1},
			{Id: "r2", Reason: adminv1.TraceReason_TRACE_REASON_SUBSCRIPTION},
		}
	}
	return resp, nil
}

func (f *fakeAdmin) GetNode(_ context.Context, r *adminv1.GetNodeRequest) (*adminv1.GetNodeResponse, error) {
	return &adminv1.GetNodeResponse{Node: &adminv1.NodeInfo{Id: r.GetNode(), LogLevel: &adminv1.LogLevel{Level: "info", Configured: "info"}}}, nil
}

func (f *fakeAdmin) SetLogLevel(_ context.Context, r *adminv1.SetLogLevelRequest) (*adminv1.SetLogLevelResponse, error) {
	f.asked = r
	if r.GetNode() == "e9" {
		return nil, status.Error(codes.NotFound, `no edge "e9" is attached to router r1`)
	}
	until := timestamppb.New(time.Date(2026, 1, 2, 3, 4, 5, 0, time.Local))
	return &adminv1.SetLogLevelResponse{Node: r.GetNode(), LogLevel: &adminv1.LogLevel{Level: r.GetLevel(), Configured: "info", Until: until}}, nil
}

// administering runs a fake router and returns the variables that lead to it.
func administering(t *testing.T) (*fakeAdmin, map[string]string) {
	t.Helper()
	f := &fakeAdmin{}
	return f, map[string]string{"SKEIN_ROUTER": serve(t, func(s *grpc.Server) { adminv1.RegisterAdminServiceServer(s, f) })}
}

func TestConns(t *testing.T) {
	f, env := administering(t)
	for _, c := range []struct {
		args string
		want *adminv1.ListConnectionsRequest
	}{
		{"--user u --edge e1", &adminv1.ListConnectionsRequest{User: "u", Edge: "e1", PageSize: 100}},
		{"--slow", &adminv1.ListConnectionsRequest{MinQueueBytes: 1, PageSize: 100}},
		{"--slow=64KiB --topic room:1", &adminv1.ListConnectionsRequest{MinQueueBytes: 65536, Topic: "room:1", PageSize: 100}},
		{"--limit 2", &adminv1.ListConnectionsRequest{PageSize: 2}},
	} {
		got := skein(t, env, "", append([]string{"conns"}, strings.Fields(c.args)...)...)
		partial := strings.Contains(got.stdout, "No response from e3")
		if (got.code == 1) != partial || got.stderr != "" || !proto.Equal(f.asked, c.want) {
			t.Errorf("%s: exit %d, asked %v\n%s", c.args, got.code, f.asked, got.stderr)
		}
	}
	compare(t, "conns.txt", skein(t, env, "", "conns", "--slow").stdout+"\n"+skein(t, env, "", "conns", "--topic", "empty").stdout)
	compare(t, "conns.json", skein(t, env, "", "conns", "--slow", "-o", "json").stdout)
}

func TestConn(t *testing.T) {
	_, env := administering(t)
	compare(t, "conn.txt", skein(t, env, "", "conns", aConnectionID).stdout)
	compare(t, "conn.json", skein(t, env, "", "conns", aConnectionID, "-o", "json").stdout)
	if got := skein(t, env, "", "conns", "e1/mjd1q2k8/7"); got.code != 1 || !strings.Contains(got.stderr, "it may have ended") {
		t.Errorf("exit %d\n%s", got.code, got.stderr)
	}
}

func TestTopic(t *testing.T) {
	_, env := administering(t)
	compare(t, "topic.txt", skein(t, env, "", "topic", "room:1").stdout+"\n"+skein(t, env, "", "topic", "empty").stdout)
	compare(t, "topic.json", skein(t, env, "", "topic", "room:1", "-o", "json").stdout)
}

func TestAReportThatLacksAProcessEndsWithAnError(t *testing.T) {
	_, env := administering(t)
	for args, want := range map[string]int{
		"conns --slow": 1, "conns --slow -o json": 1, "conns --topic empty": 0, "topic room:1": 1, "topic empty": 0,
	} {
		if got := skein(t, env, "", strings.Fields(args)...); got.code != want || got.stdout == "" {
			t.Errorf("%s: got exit %d, want %d with a report\n%s%s", args, got.code, want, got.stdout, got.stderr)
		}
	}
}

func TestLogLevel(t *testing.T) {
	f, env := administering(t)
	for args, want := range map[string]string{
		"e1":                  "e1 logs from level info.\n",
		"r1":                  "r1 logs from level info.\n",
		"e1 debug":            "e1 logs from level debug until 03:04:05, then from info again.\n",
		"e1 debug --for 1h":   "e1 logs from level debug until 03:04:05, then from info again.\n",
		"e1 warn -o json":     `"level": "warn"`,
		"e1 reset --for 1m1s": "e1 logs from level",
	} {
		got := skein(t, env, "", append([]string{"log-level"}, strings.Fields(args)...)...)
		if got.code != 0 || !strings.Contains(got.stdout, want) {
			t.Errorf("%s: exit %d, got %s%s", args, got.code, got.stdout, got.stderr)
		}
	}
	skein(t, env, "", "log-level", "e1", "debug", "--for", "1h")
	if want := (&adminv1.SetLogLevelRequest{Node: "e1", Level: "debug", Duration: durationpb.New(time.Hour)}); !proto.Equal(f.asked, want) {
		t.Errorf("asked %v", f.asked)
	}
	if got := skein(t, env, "", "log-level", "e9", "debug"); got.code != 1 || !strings.Contains(got.stderr, `no edge "e9" is attached`) {
		t.Errorf("exit %d\n%s", got.code, got.stderr)
	}
}

func TestAdminUsageErrors(t *testing.T) {
	for args, want := range map[string]string{
		"conns --user u --limit 1001":  "must be 1 to 1000",
		"conns e1/mjd1q2k8/7 --user u": "use either ID or flags",
		"conns --topic phoenix":        "reserved for the protocol",
		"conns e1":                     `"e1" is not the id of a connection`,
		"conns e1/0":                   `"e1/0" is not the id of a connection`,
		"trace --reset":                "missing argument: TOPIC",
		"trace phoenix --ratio 2":      "reserved for the protocol\nratio: must be 0 to 1, got 2",
		"trace room:1 --for 25h":       "for: must be 1s to 24h0m0s",
		"trace phoenix --reset":        "reserved for the protocol",
		"log-level e1 loud --for 1ms":  "level: \"loud\" is unknown; use debug, info, warn, error or reset\nfor: must be",
		"doctor --for=-1s":             "for: must not be negative",
	} {
		got := skein(t, nil, "", strings.Fields(args)...)
		if got.code != 2 || !strings.Contains(got.stderr, want) || got.stdout != "" {
			t.Errorf("%q: exit %d, want 2 with %q, got\n%s%s", args, got.code, want, got.stderr, got.stdout)
		}
	}
}

func TestAdminCompletion(t *testing.T) {
	_, env := administering(t)
	if got := skein(t, env, "", "__complete", "log-level", ""); !strings.HasPrefix(got.stdout, "r1\ne1\ne2\n") {
		t.Errorf("offers\n%s%s", got.stdout, got.stderr)
	}
	if got := skein(t, env, "", "__complete", "log-level", "e1", ""); !strings.HasPrefix(got.stdout, "debug\n") {
		t.Errorf("offers\n%s", got.stdout)
	}
	for _, args := range []string{"conns", "kick --connection"} {
		for begun, want := range map[string]string{"": aConnectionID + "\ne2/mjd1q2k8/7\n:4\n", "e1/": aConnectionID + "\n:4\n", "e9": ":4\n"} {
			if got := skein(t, env, "", append(strings.Fields("__complete "+args), begun)...); got.stdout != want {
				t.Errorf("%s %s: offers\n%s%s", args, begun, got.stdout, got.stderr)
			}
		}
	}
}

func TestWatchShowsItAgain(t *testing.T) {
	_, env := administering(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	out := &afterLines{n: 3, then: cancel}
	code := Main(ctx, Env{
		Args: []string{"conns", "--slow", "-o", "json", "--watch", "--interval", "1ms"}, Getenv: func(name string) string { return env[name] },
		Stdout: out, Stderr: out,
	})
	if code != 0 || !strings.HasPrefix(out.text.String(), `{"matched":20,`) {
		t.Errorf("exit %d\n%s", code, out.text.String())
	}
}

// afterLines calls then when it has got n lines.
type afterLines struct {
	text strings.Builder
	n    int
	then func()
}

// Write implements [io.Writer].
func (a *afterLines) Write(p []byte) (int, error) {
	a.text.Write(p)
	if strings.Count(a.text.String(), "\n") >= a.n {
		a.then()
	}
	return len(p), nil
}
