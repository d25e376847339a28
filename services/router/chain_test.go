package router_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/code"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/pkg/lifecycle"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/services/router"
)

// apiCall is a call in the forms of both protocols.
type apiCall struct {
	method, path string
	request      proto.Message
}

// entrance makes a call with some headers, and returns its status.
type entrance func(c apiCall, headers map[string]string) *status.Status

func throughGRPC(t *testing.T, port *bufconn.Listener) entrance {
	t.Helper()
	conn, err := rpc.Dial("passthrough:///r1", grpc.WithContextDialer(
		func(ctx context.Context, _ string) (net.Conn, error) { return port.DialContext(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return func(c apiCall, headers map[string]string) *status.Status {
		ctx := metadata.NewOutgoingContext(t.Context(), metadata.New(headers))
		return status.Convert(conn.Invoke(ctx, c.method, c.request, &emptypb.Empty{}))
	}
}

// throughHTTP keeps its connection, so that publishes also reach a lane.
func throughHTTP(t *testing.T, port *pipes) entrance {
	t.Helper()
	transport := &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return port.DialContext(ctx) },
	}
	t.Cleanup(transport.CloseIdleConnections)
	return func(c apiCall, headers map[string]string) *status.Status {
		body := bytes.NewReader([]byte(protojson.Format(c.request)))
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://127.0.0.1"+c.path, body)
		for name, value := range headers {
			req.Header.Set(name, value)
		}
		resp, err := transport.RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		var got struct {
			Error struct{ Status, Message string }
		}
		if err := json.NewDecoder(resp.Body).Decode(&got); err != nil {
			t.Fatal(err)
		}
		return status.New(codes.Code(code.Code_value[got.Error.Status]), got.Error.Message)
	}
}

// atEachEntrance runs a router, and calls test for each way into it.
func atEachEntrance(t *testing.T, security rpc.Security, tel *telemetry.Telemetry, test func(string, entrance)) {
	t.Helper()
	port, web := bufconn.Listen(1<<20), newPipes()
	member := cluster.NewRegistry().Member(cluster.Member{
		ID: "r1", Incarnation: 1, Role: cluster.RoleRouter, State: cluster.StateJoining, Address: "r1", Version: "test",
	})
	deps := router.Deps{Listener: port, HTTP: web, Membership: member, Security: security, Telemetry: tel}
	r, err := router.New(router.Default(), deps)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- lifecycle.Run(ctx, member, r) }()
	time.Sleep(router.JoinTime) // virtual time

	test("gRPC", throughGRPC(t, port))
	test("HTTP", throughHTTP(t, web))

	stop()
	if err := <-done; err != nil {
		t.Error(err)
	}
	time.Sleep(time.Minute) // virtual time, until the timers of gRPC have ended
}

func publishTo(topic string) apiCall {
	request := &routerv1.PublishRequest{Topic: topic, Event: "e"}
	return apiCall{routerv1.RouterService_Publish_FullMethodName, "/v1/publish", request}
}

func batchTo(topics ...string) apiCall {
	batch := &routerv1.PublishBatchRequest{}
	for _, topic := range topics {
		batch.Messages = append(batch.Messages, &routerv1.PublishRequest{Topic: topic, Event: "e"})
	}
	return apiCall{routerv1.RouterService_PublishBatch_FullMethodName, "/v1/publish/batch", batch}
}

func TestAllEntrancesCheckCallsAlike(t *testing.T) {
	const ok, anonymous, denied, invalid = codes.OK, codes.Unauthenticated, codes.PermissionDenied, codes.InvalidArgument
	disconnect := apiCall{
		routerv1.RouterService_Disconnect_FullMethodName, "/v1/disconnect",
		&routerv1.DisconnectRequest{Target: &routerv1.DisconnectRequest_User{User: "ada"}},
	}
	callers := []string{"", "stranger", "publisher", "listener", "rooms", "operator"}
	rows := []struct {
		call apiCall
		want []codes.Code
	}{
		{publishTo("room:1"), []codes.Code{anonymous, anonymous, ok, denied, ok, ok}},
		{publishTo("other:1"), []codes.Code{anonymous, anonymous, ok, denied, denied, ok}},
		{publishTo(""), []codes.Code{anonymous, anonymous, invalid, denied, denied, invalid}},
		{batchTo("room:1", "lobby"), []codes.Code{anonymous, anonymous, ok, denied, ok, ok}},
		{batchTo("room:1", "other:1"), []codes.Code{anonymous, anonymous, ok, denied, denied, ok}},
		{disconnect, []codes.Code{anonymous, anonymous, denied, denied, denied, ok}},
	}
	testkit.Bubble(t, func(t *testing.T) {
		var d doors
		security, tel := d.secure(false)(t), telemetry.Nop()
		tel.Log = d.logger()
		d.keys["stranger"] = "unknown"
		var first []string
		atEachEntrance(t, security, tel, func(name string, call entrance) {
			audits := strings.Count(d.log.String(), "msg=audit")
			var results []string
			for _, row := range rows {
				for i, caller := range callers {
					headers := map[string]string{}
					if caller != "" {
						headers["authorization"] = "Bearer " + d.keys[caller]
					}
					got := call(row.call, headers)
					if got.Code() != row.want[i] {
						t.Errorf("%s: %q sends {%v}: got %v, want %v", name, caller, row.call.request, got, row.want[i])
					}
					results = append(results, got.String())
				}
			}
			results = append(results, fmt.Sprint("audited: ", strings.Count(d.log.String(), "msg=audit")-audits))
			if first == nil {
				first = results
			}
			if !slices.Equal(results, first) || results[len(results)-1] != "audited: 1" {
				t.Errorf("%s: got\n%q\nwant one audited call, and as over gRPC\n%q", name, results, first)
			}
		})
	})
}

func TestAllEntrancesRejectAProxyWithoutKeys(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		security, err := rpc.Secure(rpc.SecuritySettings{}, telemetry.Nop())
		if err != nil {
			t.Fatal(err)
		}
		atEachEntrance(t, security, telemetry.Nop(), func(name string, call entrance) {
			if got := call(publishTo("room:1"), nil); got.Code() != codes.OK {
				t.Errorf("%s: got %v without a proxy, want OK", name, got)
			}
			got := call(publishTo("room:1"), map[string]string{"x-forwarded-for": "192.0.2.1"})
			if got.Code() != codes.Unauthenticated {
				t.Errorf("%s: got %v through a proxy, want Unauthenticated", name, got)
			}
		})
	})
}
