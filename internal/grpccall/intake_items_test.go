package grpccall_test

import (
	"slices"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/internal/limits"
	"github.com/skein-mesh/skein/internal/testkit"
	presencev1 "github.com/skein-mesh/skein/proto/gen/skein/presence/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

func TestCallsAreChargedByTheirItems(t *testing.T) {
	messages := func(n int) []*routerv1.PublishRequest { return slices.Repeat([]*routerv1.PublishRequest{{}}, n) }
	requests := map[string]func(n int) proto.Message{
		routerv1.RouterService_PublishBatch_FullMethodName: func(n int) proto.Message {
			return &routerv1.PublishBatchRequest{Messages: messages(n)}
		},
		routerv1.OutboxService_PublishInOrder_FullMethodName: func(n int) proto.Message {
			return &routerv1.PublishInOrderRequest{Messages: messages(n)}
		},
		routerv1.RouterService_Subscribe_FullMethodName: func(n int) proto.Message {
			return &routerv1.SubscribeRequest{Topics: slices.Repeat([]*routerv1.TopicSubscription{{}}, n)}
		},
		presencev1.PresenceService_Count_FullMethodName: func(n int) proto.Message {
			return &presencev1.CountRequest{Topics: make([]string, n)}
		},
		presencev1.PresenceService_IsOnline_FullMethodName: func(n int) proto.Message {
			return &presencev1.IsOnlineRequest{Keys: make([]string, n)}
		},
	}

	testkit.Bubble(t, func(t *testing.T) {
		b := grpccall.NewBudget(memory)
		c := serveWith(t, b, func(r grpc.ServiceRegistrar) {
			routerv1.RegisterRouterServiceServer(r, routerv1.UnimplementedRouterServiceServer{})
			routerv1.RegisterOutboxServiceServer(r, routerv1.UnimplementedOutboxServiceServer{})
			presencev1.RegisterPresenceServiceServer(r, presencev1.UnimplementedPresenceServiceServer{})
		})
		fill(t, b)

		for method, request := range requests {
			for items, want := range map[int]codes.Code{10: codes.Unimplemented, limits.List: codes.ResourceExhausted} {
				if err := c.Invoke(t.Context(), method, request(items), new(emptypb.Empty)); status.Code(err) != want {
					t.Errorf("%s with %d items: got %v, want %s", method, items, err, want)
				}
			}
		}
	})
}
