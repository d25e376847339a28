package router_test

import (
	"net"
	"testing"

	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/internal/apikey"
	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/rpc/scopetest"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/pkg/lifecycle"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	"github.com/skein-mesh/skein/services/router"
)

func TestEachMethodRequiresItsScope(t *testing.T) {
	want := scopetest.Scopes{
		apikey.AnyKey:     {"skein.router.v1.OutboxReaderService/CheckIn"},
		apikey.Subscribe:  {"skein.router.v1.RouterService/Subscribe History"},
		apikey.Disconnect: {"skein.router.v1.RouterService/Disconnect CloseChannels ClearHistory"},
		apikey.Publish: {
			"skein.router.v1.RouterService/Publish PublishBatch",
			"skein.router.v1.OutboxService/PublishInOrder",
		},
		apikey.Inspect: {
			"skein.presence.v1.PresenceService/List Count Watch IsOnline",
			"skein.admin.v1.AdminService/ListMembers GetNode ListConnections GetConnection TracePublish ListTopics",
		},
		apikey.Admin: {
			"skein.admin.v1.AdminService/SetLogLevel SetSampling",
			"skein.admin.v1.AbsenceService/ConfirmOff",
			"skein.admin.v1.ConfigService/Reload",
			"skein.admin.v1.KeyService/ListGossipKeys RotateGossipKeys",
		},
		apikey.Mesh: {
			"skein.mesh.v1.MeshService/Attach Peer Poll ReadHistory RelayDisconnect",
			"skein.mesh.v1.HandlerCallService/CallHandlers",
			"skein.mesh.v1.HandlerLoadService/GetHandlerLoad",
			"skein.mesh.v1.EdgeListService/ListEdges",
			"skein.mesh.v1.ProbeService/Probe",
			"skein.handler.v1.EventService/HandleEvents",
			"skein.mesh.v1.HandoverService/Adopt Take Relay",
			"skein.mesh.v1.ErasureService/EraseHistory EraseBacklogs",
		},
	}
	testkit.Bubble(t, func(t *testing.T) {
		scopetest.Check(t, want, func(port net.Listener, security rpc.Security) []lifecycle.Component {
			member := cluster.NewRegistry().Member(cluster.Member{
				ID: "r1", Incarnation: 1, Role: cluster.RoleRouter, State: cluster.StateJoining, Address: "r1",
			})
			r, err := router.New(router.Default(), router.Deps{
				Listener: port, Membership: member, Security: security, Telemetry: telemetry.Nop(),
				Register: func(s grpc.ServiceRegistrar) { // as the daemon does
					adminv1.RegisterKeyServiceServer(s, adminv1.UnimplementedKeyServiceServer{})
				},
			})
			if err != nil {
				t.Fatal(err)
			}
			return []lifecycle.Component{member, r}
		})
	})
}
