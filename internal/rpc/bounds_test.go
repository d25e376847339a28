package rpc

import (
	"bytes"
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/internal/limits"
	"github.com/skein-mesh/skein/internal/telemetry"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
	presencev1 "github.com/skein-mesh/skein/proto/gen/skein/presence/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// pieces returns data in buffers of a size, as the transport does.
func pieces(data []byte, size int) (all mem.BufferSlice) {
	for ; len(data) > size; data = data[size:] {
		all = append(all, mem.SliceBuffer(data[:size]))
	}
	return append(all, mem.SliceBuffer(data))
}

func TestEveryKindOfExcessIsFoundBeforeDecoding(t *testing.T) {
	t.Parallel()
	encode := func(m proto.Message) []byte {
		data, err := proto.Marshal(m)
		if err != nil {
			t.Fatal(err)
		}
		return data
	}
	many := func(part string) []byte { return bytes.Repeat([]byte(part), 200_000) }
	long := strings.Repeat("x", limits.Text+1)
	for name, c := range map[string]struct {
		data []byte
		into proto.Message
		want string
	}{
		"messages with content": {many("\x0a\x06\x0a\x01a\x12\x01e"), &routerv1.PublishBatchRequest{}, "messages: must be at most 1000"},
		"strings":               {many("\x0a\x00"), &presencev1.IsOnlineRequest{}, "keys: must be at most 1000"},
		"one field many times":  {many("\x0a\x00"), &routerv1.PublishRequest{}, "131072 fields"},
		"unknown fields":        {many("\x78\x00"), &routerv1.PublishRequest{}, "131072 fields"},
		"a list after a group":  {append([]byte("\x7b\x7c"), many("\x0a\x00")...), &routerv1.PublishBatchRequest{}, "cannot parse"},
		"a long string":         {encode(&routerv1.HistoryRequest{Since: long}), &routerv1.HistoryRequest{}, "since: is far too long"},
		"a long payload": {
			encode(&routerv1.PublishRequest{Payload: &payloadv1.Payload{Kind: &payloadv1.Payload_Json{Json: long}}}), &routerv1.PublishRequest{}, "",
		},
		"too long a payload": {
			encode(&routerv1.PublishRequest{Payload: &payloadv1.Payload{Kind: &payloadv1.Payload_Binary{Binary: make([]byte, limits.Payload+1)}}}),
			&routerv1.PublishRequest{}, "payload: must be at most 15000000 bytes",
		},
		"two full lists": {
			encode(&presencev1.IsOnlineRequest{Keys: slices.Repeat([]string{long[:99]}, limits.List), Topics: make([]string, limits.List)}),
			&presencev1.IsOnlineRequest{}, "",
		},
		"strings of a service": {many("\x12\x00"), &adminv1.MemberKeys{}, "keys: the message has more than 16384"},
		"long assigns":         {encode(&handlerv1.JoinResponse{Assigns: long}), &handlerv1.JoinResponse{}, ""},
		"the topics of an edge": {
			encode(&meshv1.AttachRequest{Interest: []*meshv1.Interest{{Add: make([]string, 200_000)}}}), &meshv1.AttachRequest{}, "",
		},
		"the publishes of an edge": {many("\x1a\x00"), &meshv1.AttachRequest{}, "more than 50000"},
	} {
		err := grpccall.NewCodec().Unmarshal(pieces(c.data, 16<<10-1), c.into)
		if (err == nil) != (c.want == "") || err != nil && (!strings.Contains(err.Error(), c.want) || proto.Size(c.into) > 0) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

// FuzzBounds checks that small messages are only rejected if they cannot be decoded.
func FuzzBounds(f *testing.F) {
	f.Add([]byte("\x0a\x0a\x0a\x01a\x1a\x05\x0a\x03{ }\x78\xff\x01\x7d1234\x7912345678"), uint8(2))
	f.Fuzz(func(t *testing.T, data []byte, size uint8) {
		var m routerv1.PublishBatchRequest
		err := grpccall.CheckBounds(pieces(data, int(size)+1), m.ProtoReflect().Descriptor())
		mayHaveGroup := bytes.ContainsFunc(data, func(r rune) bool { return r >= 0x80 || r&7 == 3 })
		if err != nil && len(data) <= 2*limits.List && proto.Unmarshal(data, &m) == nil && (!mayHaveGroup || !errors.Is(err, grpccall.ErrWire)) {
			t.Errorf("%q: %v", data, err)
		}
	})
}

// talkative responds to every join with too many pushes.
type talkative struct {
	handlerv1.UnimplementedChannelHandlerServer
}

func (talkative) Join(context.Context, *handlerv1.JoinRequest) (*handlerv1.JoinResponse, error) {
	return &handlerv1.JoinResponse{Pushes: make([]*handlerv1.Event, limits.Elements+1)}, nil
}

func TestCallsReportAnExcess(t *testing.T) {
	t.Parallel()
	tel, listener := telemetry.Nop(), bufconn.Listen(1<<20)
	server := NewServer(tel, tel.Log)
	routerv1.RegisterRouterServiceServer(server, routerv1.UnimplementedRouterServiceServer{})
	handlerv1.RegisterChannelHandlerServer(server, talkative{})
	go func() { _ = server.Serve(listener) }()
	defer server.Stop()
	conn, err := DialBackend("passthrough:///test", "{}", grpc.WithContextDialer(
		func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	check := func(err error, code codes.Code, want string) {
		t.Helper()
		if status.Code(err) != code || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", want, err, code)
		}
	}
	router := routerv1.NewRouterServiceClient(conn)
	_, err = router.PublishBatch(t.Context(), &routerv1.PublishBatchRequest{Messages: make([]*routerv1.PublishRequest, limits.Elements+1)})
	check(err, codes.InvalidArgument, "messages: must be at most 1000")
	stream, err := router.Subscribe(t.Context(), &routerv1.SubscribeRequest{Topics: make([]*routerv1.TopicSubscription, limits.Elements+1)})
	if err == nil {
		_, err = stream.Recv()
	}
	check(err, codes.InvalidArgument, "topics: must be at most 1000")
	_, err = handlerv1.NewChannelHandlerClient(conn).Join(t.Context(), &handlerv1.JoinRequest{})
	check(err, codes.Internal, "pushes: the message has more than 16384")
}
