package cli

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// fleetOfThree runs routers that believe in the given views, one each; a view
// of 0 means that the router does not answer.
func fleetOfThree(t *testing.T, views ...uint64) map[string]string {
	t.Helper()
	started := time.Now().Add(-50*time.Hour - 30*time.Minute)
	hours := uint64(started.UnixMilli())
	members := []*adminv1.Member{{
		Id: "p1", Incarnation: 7, Role: adminv1.Role_ROLE_PRESENCE, State: adminv1.State_STATE_READY, Address: "10.0.0.9:6000", Version: "1.2.0",
	}}
	var addresses []string
	for i, hash := range views {
		id := "r" + string(rune('1'+i))
		edges := []*adminv1.AttachedEdge{
			{Id: "edge-b", Incarnation: hours, Version: "1.2.0", Synced: i != 1, Topics: 10},
			{Id: "edge-a", Incarnation: hours, Version: "1.3.0", Synced: true, Topics: uint64(i)},
		}
		f := &fakeRouter{members: func() (*adminv1.ListMembersResponse, error) {
			if hash == 0 {
				return nil, status.Error(codes.Unavailable, "router is stopping")
			}
			return &adminv1.ListMembersResponse{Self: id, View: hash, Members: members, Edges: edges[i/2:]}, nil
		}}
		addresses = append(addresses, routing(t, f)["SKEIN_ROUTER"])
		members = append(members, &adminv1.Member{
			Id: id, Incarnation: hours, Role: adminv1.Role_ROLE_ROUTER, State: adminv1.State(i%3) + 1, Address: addresses[i], Version: "1.2.0",
		})
	}
	return map[string]string{"SKEIN_ROUTER": strings.Join(addresses, ",")}
}

func TestMembers(t *testing.T) {
	ports := []string{`127\.0\.0\.1:\d{4,5} *`, "127.0.0.1:PORT  ", `"incarnation": \d{9,}`, `"incarnation": N`}
	for name, views := range map[string][]uint64{
		"agree":    {0xaa, 0xaa, 0xaa},
		"disagree": {0xaa, 0xbb, 0xaa},
		"silent":   {0xaa, 0, 0xaa},
		"alone":    {0xaa},
	} {
		env := fleetOfThree(t, views...)
		got := skein(t, env, "", "members")
		if got.code != 0 {
			t.Errorf("%s: exit %d\n%s", name, got.code, got.stderr)
		}
		compare(t, "members-"+name+".txt", got.stdout, ports...)
		if name == "disagree" {
			compare(t, "members.json", skein(t, env, "", "members", "-o", "json").stdout, ports...)
		}
	}
}

func TestPublish(t *testing.T) {
	var seen *routerv1.PublishRequest
	env := routing(t, &fakeRouter{publish: func(r *routerv1.PublishRequest) (*routerv1.PublishResponse, error) {
		seen = r
		if seen.GetTopic() == "full" {
			return nil, status.Error(codes.ResourceExhausted, "a queue is full")
		}
		return &routerv1.PublishResponse{Owner: "r2"}, nil
	}})
	for _, c := range []struct {
		args       []string
		stdin      string
		json, text string
		binary     string
	}{
		{args: []string{"room:1", "new_msg", `{"a": 1}`}, json: `{"a": 1}`, text: "Published \"new_msg\" to \"room:1\" through its owner r2.\n"},
		{args: []string{"room:1", "new_msg", "-"}, stdin: "{\n}\n", json: "{\n}\n"},
		{args: []string{"room:1", "new_msg"}},
		{args: []string{"room:1", "new_msg", "-", "--binary"}, stdin: "\x00\xff", binary: "\x00\xff"},
		{args: []string{"room:1", "new_msg", "-o", "json"}, text: "{\n  \"event\": \"new_msg\",\n  \"owner\": \"r2\",\n  \"topic\": \"room:1\"\n}\n"},
	} {
		got := skein(t, env, c.stdin, append([]string{"publish"}, c.args...)...)
		if got.code != 0 || c.text != "" && got.stdout != c.text {
			t.Errorf("%q: exit %d\n%s%s", c.args, got.code, got.stdout, got.stderr)
		}
		if seen.GetTopic() != "room:1" || seen.GetEvent() != "new_msg" || seen.GetPayload().GetJson() != c.json || string(seen.GetPayload().GetBinary()) != c.binary {
			t.Errorf("%q: published %v", c.args, seen)
		}
	}
	skein(t, env, "", "publish", "t", "e", "--exclude-user", "ada", "--exclude-connection-id", "e1/a/1", "--skip-history", "--idempotency-key", "k", "--latest-key", "l")
	if seen.GetLatestKey() != "l" || seen.GetExcludeUser() != "ada" || seen.GetExcludeConnectionId() != "e1/a/1" || !seen.GetSkipHistory() || seen.GetIdempotencyKey() != "k" {
		t.Errorf("with options: published %v", seen)
	}
	if got := skein(t, env, "", "publish", "full", "e"); got.code != 1 || !strings.Contains(got.stderr, `publish "e" on "full": a queue is full`) {
		t.Errorf("exit %d\n%s", got.code, got.stderr)
	}
	if got := skein(t, env, strings.Repeat(" ", maxPayload+1), "publish", "t", "e", "-"); got.code != 2 || !strings.Contains(got.stderr, "more than") {
		t.Errorf("exit %d\n%s", got.code, got.stderr)
	}
}

func TestTail(t *testing.T) {
	messages := []*routerv1.Message{
		{Topic: "room:1", Event: "new_msg", Payload: &payloadv1.Payload{Kind: &payloadv1.Payload_Json{Json: `{"body":"<hi>"}`}}},
		{Topic: "room:2\x1b[2J", Event: "blob", Payload: &payloadv1.Payload{Kind: &payloadv1.Payload_Binary{Binary: []byte{1, 2, 3}}}},
		{Topic: "room:3", Event: "bare"},
	}
	env := routing(t, &fakeRouter{subscribe: func(r *routerv1.SubscribeRequest, stream routerv1.RouterService_SubscribeServer) error {
		first := &routerv1.SubscribeResponse{Kind: &routerv1.SubscribeResponse_Subscribed{Subscribed: &routerv1.Subscribed{Router: "r1"}}}
		if err := stream.Send(first); err != nil {
			return err
		}
		for _, m := range messages {
			if pattern := r.GetTopics()[0].GetPattern(); !strings.HasSuffix(pattern, "*") && m.GetTopic() != pattern {
				continue
			}
			if err := stream.Send(&routerv1.SubscribeResponse{Kind: &routerv1.SubscribeResponse_Message{Message: m}}); err != nil {
				return err
			}
		}
		return nil
	}})
	clock := []string{`\d\d:\d\d:\d\d\.\d{3}`, "12:00:00.000", `"time":"[^"]*"`, `"time":"T"`}
	got := skein(t, env, "", "tail", "*", "--count", "3")
	if got.code != 0 || got.stderr != "Listening through r1; ctrl-C ends.\n" {
		t.Errorf("exit %d\n%s", got.code, got.stderr)
	}
	compare(t, "tail.txt", got.stdout, clock...)
	compare(t, "tail.json", skein(t, env, "", "tail", "room:*", "news", "--count", "3", "-o", "json").stdout, clock...)
	got = skein(t, env, "", "tail", "room:1")
	if got.code != 1 || strings.Count(got.stdout, "\n") != 1 || !strings.Contains(got.stderr, "ended the subscription") {
		t.Errorf("a router that stops: exit %d\n%s%s", got.code, got.stdout, got.stderr)
	}
}

// The subscription continues after the messages of the history.
func TestTailBeginsWithTheHistory(t *testing.T) {
	published := timestamppb.New(time.Date(2026, 1, 2, 3, 4, 5, 0, time.Local))
	env := routing(t, &fakeRouter{
		history: func(r *routerv1.HistoryRequest) (*routerv1.HistoryResponse, error) {
			m := &routerv1.Message{Topic: r.GetTopic(), Event: "old", Cursor: "s:a:6", Published: published}
			return &routerv1.HistoryResponse{Messages: []*routerv1.Message{m, m}[:r.GetPageSize()], Cursor: "s:a:7"}, nil
		},
		subscribe: func(r *routerv1.SubscribeRequest, stream routerv1.RouterService_SubscribeServer) error {
			for _, topic := range r.GetTopics() {
				lost := &routerv1.Resumed{Topic: topic.GetPattern(), Recovered: topic.GetPattern() != "room:2"}
				m := &routerv1.Message{Topic: topic.GetPattern(), Event: "after-" + topic.GetSince(), Published: published}
				if err := errors.Join(
					stream.Send(&routerv1.SubscribeResponse{Kind: &routerv1.SubscribeResponse_Resumed{Resumed: lost}}),
					stream.Send(&routerv1.SubscribeResponse{Kind: &routerv1.SubscribeResponse_Message{Message: m}}),
				); err != nil {
					return err
				}
			}
			return nil
		},
	})
	got := skein(t, env, "", "tail", "room:1", "room:2", "--last", "1", "--count", "4")
	want := "03:04:05.000 room:1 old {}\n03:04:05.000 room:2 old {}\n03:04:05.000 room:1 after-s:a:7 {}\n"
	if got.code != 1 || got.stdout != want || got.stderr != "skein: messages of room:2 are lost: its history was interrupted\n" {
		t.Errorf("exit %d\n%s%s", got.code, got.stdout, got.stderr)
	}
}

func TestCtrlCEndsTailWithoutErrorUnlessItsCountIsNotReached(t *testing.T) {
	for count, want := range map[string]int{"0": 0, "2": 1} {
		ctx, cancel := context.WithCancel(t.Context())
		env := routing(t, &fakeRouter{subscribe: func(_ *routerv1.SubscribeRequest, stream routerv1.RouterService_SubscribeServer) error {
			cancel() // the user presses ctrl-C
			<-stream.Context().Done()
			return nil
		}})
		var out strings.Builder
		args := []string{"tail", "t", "--count", count}
		code := Main(ctx, Env{Args: args, Getenv: func(name string) string { return env[name] }, Stdout: &out, Stderr: &out})
		if code != want {
			t.Errorf("--count %s: got exit %d, want %d\n%s", count, code, want, out.String())
		}
	}
}

func TestTop(t *testing.T) {
	env := fleetOfThree(t, 0xaa)
	at := func(second uint64) *fleetv1.Fleet {
		return &fleetv1.Fleet{Connections: 1200, Elected: "p1", Instance: "p1", Edges: []*fleetv1.Edge{{
			Id: "edge-a", Incarnation: 1, Version: "1.2.0", State: fleetv1.EdgeState_EDGE_STATE_READY, Address: "10.0.0.1:4000",
			Connections: 1200, Channels: 1300, Topics: 9, Cpu: 0.5, Memory: 32 << 20, Deliveries: 5000 * second, Publishes: 10 * second,
			Taken: timestamppb.New(time.Unix(1_800_000_000+int64(second), 0)),
		}}}
	}
	env["SKEIN_PRESENCE"] = serve(t, func(s *grpc.Server) {
		fleetv1.RegisterFleetServiceServer(s, &fakePresence{fleets: []*fleetv1.Fleet{at(1), at(2), at(3)}})
	})
	got := skein(t, env, "", "top", "--once", "--timeout=2s")
	for _, want := range []string{"1 edge   1200 connections   in 10/s   out 5000/s", "routers r1 (joining)", "presence p1", "View 00000000000000aa: 1 router, alone.", "edge-a          ready"} {
		if got.code != 0 || !strings.Contains(got.stdout, want) {
			t.Errorf("exit %d, no %q in\n%s%s", got.code, want, got.stdout, got.stderr)
		}
	}
	got = skein(t, env, "", "top", "-o", "json")
	for _, want := range []string{`"connections"`, `"1200"`, `"EDGE_STATE_READY"`, `"elected"`} {
		if got.code != 0 || !strings.Contains(got.stdout, want) {
			t.Errorf("exit %d, no %q in\n%s%s", got.code, want, got.stdout, got.stderr)
		}
	}
}

func TestKick(t *testing.T) {
	var seen proto.Message
	env := routing(t, &fakeRouter{disconnect: func(r *routerv1.DisconnectRequest) (*routerv1.DisconnectResponse, error) {
		seen = r
		if r.GetUser() == "stuck" {
			return nil, status.Error(codes.Unavailable, "1 of 2 edges did not respond, try again: e2 (context deadline exceeded)")
		}
		return &routerv1.DisconnectResponse{Connections: 1, Edges: 2}, nil
	}, closeChannels: func(r *routerv1.CloseChannelsRequest) (*routerv1.CloseChannelsResponse, error) {
		seen = r
		return &routerv1.CloseChannelsResponse{Channels: 3, Edges: 2}, nil
	}})
	for _, c := range []struct {
		args   []string
		want   proto.Message
		prints string
	}{
		{[]string{"--user", "u"}, &routerv1.DisconnectRequest{Target: &routerv1.DisconnectRequest_User{User: "u"}}, "1 connection"},
		{[]string{"--connection", aConnectionID}, &routerv1.DisconnectRequest{Target: &routerv1.DisconnectRequest_ConnectionId{ConnectionId: aConnectionID}}, "1 connection"},
		{[]string{"--topic", "t", "--user=u"}, &routerv1.CloseChannelsRequest{Topic: "t", Target: &routerv1.CloseChannelsRequest_User{User: "u"}}, "3 channels"},
		{
			[]string{"--topic", "t", "--connection", aConnectionID},
			&routerv1.CloseChannelsRequest{Topic: "t", Target: &routerv1.CloseChannelsRequest_ConnectionId{ConnectionId: aConnectionID}}, "3 channels",
		},
		{[]string{"--topic", "t", "--all-users"}, &routerv1.CloseChannelsRequest{Topic: "t", Target: &routerv1.CloseChannelsRequest_AllUsers{AllUsers: true}}, "3 channels"},
	} {
		got := skein(t, env, "", append([]string{"kick"}, c.args...)...)
		if got.code != 0 || got.stdout != "Closed "+c.prints+" on 2 edges.\n" || !proto.Equal(seen, c.want) {
			t.Errorf("%q: exit %d, asked %v\n%s%s", c.args, got.code, seen, got.stdout, got.stderr)
		}
	}
	if got := skein(t, env, "", "kick", "--user", "u", "-o", "json").stdout; got != "{\n  \"connections\": 1,\n  \"edges\": 2\n}\n" {
		t.Error(got)
	}
	if got := skein(t, env, "", "kick", "--user", "stuck"); got.code != 1 || !strings.Contains(got.stderr, "disconnect: 1 of 2 edges did not respond") {
		t.Errorf("exit %d\n%s", got.code, got.stderr)
	}
}
