//go:build e2e

package compat

import (
	"context"
	"testing"

	"github.com/skein-mesh/skein/pkg/rpc"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/tests/process"
)

// A router of 0.12.0 does not know the response Erased, and neither does a backend of that release.
func TestEarlierRouterContinuesOnlyAfterAnErasedMessage(t *testing.T) {
	t.Parallel()
	f := startFleet(t, firstReleaseWithErasure(t), withHistory)
	f.processes[0].Replace(current(t))
	f.processes[0].Restart(t)
	skein := current(t) + "/skein"

	for _, received := range []bool{true, false} {
		next := subscribeWithToken(t, f.grpc[0], "")
		last := next()
		run(t, skein, "publish", "--router", f.grpc[0], "room:1", "pasted", "{}")
		for received && last.GetMessage() == nil {
			last = next()
		}
		run(t, skein, "history", "clear", "room:1", "--router", f.grpc[0])

		first := subscribeWithToken(t, f.grpc[1], last.GetResumeToken())()
		if first.GetSubscribed().GetContinued() != received {
			t.Errorf("got %v, want continued to be %t", first, received)
		}
	}
}

func subscribeWithToken(t *testing.T, router, token string) (next func() *routerv1.SubscribeResponse) {
	t.Helper()
	conn, err := rpc.Dial(router)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	ctx, cancel := context.WithTimeout(t.Context(), process.Patience)
	t.Cleanup(cancel)

	topics := []*routerv1.TopicSubscription{{Pattern: "room:*"}}
	request := &routerv1.SubscribeRequest{Topics: topics, ResumeToken: &token}
	stream, err := routerv1.NewRouterServiceClient(conn).Subscribe(ctx, request)
	if err != nil {
		t.Fatal(err)
	}

	return func() *routerv1.SubscribeResponse {
		response, err := stream.Recv()
		if err != nil {
			t.Fatal(err)
		}
		return response
	}
}
