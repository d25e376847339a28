//go:build e2e

package ports

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	reflectionv1 "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/skein-mesh/skein/internal/apikey"
	"github.com/skein-mesh/skein/internal/gossipkey"
	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/tests/process"
)

// methods has a row for each gRPC method of every program.
func methods() map[string]need {
	rows := map[string]need{}
	for n, entries := range map[need][]string{
		{column: anybody}: {"grpc.health.v1.Health/Check List"},
		{column: grpcAPI, publisher: true}: {
			"grpc.health.v1.Health/Watch",
			"grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
			"grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo",
			"skein.router.v1.OutboxReaderService/CheckIn",
			"skein.router.v1.OutboxService/PublishInOrder",
			"skein.router.v1.RouterService/Publish PublishBatch",
		},
		{column: grpcAPI}: {
			"envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources DeltaAggregatedResources",
			"envoy.service.endpoint.v3.EndpointDiscoveryService/StreamEndpoints DeltaEndpoints FetchEndpoints",
			"skein.admin.v1.AbsenceService/ConfirmOff",
			"skein.admin.v1.AdminService/ListMembers GetNode ListConnections GetConnection TracePublish ListTopics",
			"skein.admin.v1.AdminService/SetLogLevel SetSampling",
			"skein.admin.v1.ConfigService/Reload",
			"skein.admin.v1.KeyService/ListGossipKeys RotateGossipKeys",
			"skein.fleet.v1.FleetService/List Watch CompareOptions",
			"skein.fleet.v1.OverviewService/WatchOverview GetTimeline",
			"skein.fleet.v1.RebalanceService/Plan Status History Apply Override",
			"skein.presence.v1.PresenceService/List Count Watch IsOnline",
			"skein.router.v1.RouterService/Subscribe History Disconnect CloseChannels ClearHistory",
		},
		{column: mesh}: {
			"skein.handler.v1.EventService/HandleEvents",
			"skein.mesh.v1.EdgeListService/ListEdges",
			"skein.mesh.v1.ErasureService/EraseHistory EraseBacklogs",
			"skein.mesh.v1.HandlerCallService/CallHandlers",
			"skein.mesh.v1.HandlerLoadService/GetHandlerLoad",
			"skein.mesh.v1.HandoverService/Adopt Take Relay",
			"skein.mesh.v1.LoadService/Report",
			"skein.mesh.v1.MeshService/Attach Peer Poll ReadHistory RelayDisconnect",
			"skein.mesh.v1.ProbeService/Probe",
			"skein.mesh.v1.TrackingService/Track",
		},
	} {
		for _, entry := range entries {
			service, names, _ := strings.Cut(entry, "/")
			for name := range strings.FieldsSeq(names) {
				rows["/"+service+"/"+name] = n
			}
		}
	}
	return rows
}

// callMethods calls each method of a port as each caller, and adds it to served.
func (f *fleet) callMethods(t *testing.T, e endpoint, served map[string]bool) {
	t.Helper()
	f.judgeAddress(t, grpcAPI, e.address)
	f.judgeAddress(t, mesh, e.address)

	conns := map[caller]*grpc.ClientConn{}
	for _, c := range f.callers() {
		conns[c] = f.dial(t, e, c)
	}
	operator := admin
	if f.tls {
		operator = holder
	}

	rows := methods()
	for _, method := range reflected(t, conns[operator]) {
		served[method] = true
		n, listed := rows[method]
		if !listed {
			t.Errorf("%s serves %s, which has no row in methods", e, method)
			continue
		}

		if n.column == anybody && f.row[grpcAPI] == certificate { // other callers get no connection
			n.column = certificate
		}
		for c, conn := range conns {
			f.judge(t, e.String()+" "+method, n, c, admitsCall(t, conn, method))
		}
	}
}

func (f *fleet) dial(t *testing.T, e endpoint, c caller) *grpc.ClientConn {
	t.Helper()
	security, err := rpc.Secure(rpc.SecuritySettings{TLS: f.tlsOf(c), Insecure: true}, telemetry.Nop())
	must(t, err)
	options := security.Client()

	switch c.credential {
	case apiKey:
		options = append(options, apikey.Send(c.key))
	case gossipKey:
		proof, err := apikey.NewFleet(gossipkey.Options{GossipKeys: []string{sharedKey}}, "")
		must(t, err)
		options = append(options, proof.Send()...)
	}

	conn, err := rpc.Dial(e.address, options...)
	must(t, err)
	t.Cleanup(func() { must(t, conn.Close()) })
	return conn
}

// admitsCall sends an empty request. Any result other than a refusal shows that it has reached the method.
func admitsCall(t *testing.T, conn *grpc.ClientConn, method string) bool {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), process.Patience)
	defer cancel()

	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
	if err == nil {
		_ = stream.SendMsg(&emptypb.Empty{}) // RecvMsg returns the status
		_ = stream.CloseSend()
		err = stream.RecvMsg(&emptypb.Empty{})
	}

	code := status.Code(err)
	if code == codes.DeadlineExceeded {
		t.Errorf("%s has not responded: %v", method, err)
	}
	noConnection := code == codes.Unavailable && conn.GetState() != connectivity.Ready
	return code != codes.Unauthenticated && code != codes.PermissionDenied && !noConnection
}

// reflected returns the full names of all methods of a server.
func reflected(t *testing.T, conn *grpc.ClientConn) (names []string) {
	t.Helper()
	stream, err := reflectionv1.NewServerReflectionClient(conn).ServerReflectionInfo(t.Context())
	must(t, err)
	request := func(r *reflectionv1.ServerReflectionRequest) *reflectionv1.ServerReflectionResponse {
		must(t, stream.Send(r))
		response, err := stream.Recv()
		must(t, err)
		return response
	}

	list := &reflectionv1.ServerReflectionRequest_ListServices{}
	listed := request(&reflectionv1.ServerReflectionRequest{MessageRequest: list})
	for _, service := range listed.GetListServicesResponse().GetService() {
		symbol := &reflectionv1.ServerReflectionRequest_FileContainingSymbol{FileContainingSymbol: service.GetName()}
		found := request(&reflectionv1.ServerReflectionRequest{MessageRequest: symbol})

		var file descriptorpb.FileDescriptorProto
		must(t, proto.Unmarshal(found.GetFileDescriptorResponse().GetFileDescriptorProto()[0], &file))
		for _, s := range file.GetService() {
			if file.GetPackage()+"."+s.GetName() != service.GetName() {
				continue
			}
			for _, m := range s.GetMethod() {
				names = append(names, "/"+service.GetName()+"/"+m.GetName())
			}
		}
	}
	return names
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
