package server

import (
	"errors"
	"io"
	"testing"

	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/internal/pump"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

func TestStreamsBetweenTheServicesHaveAPipe(t *testing.T) {
	n := &network{router: newPort("router", nil)}
	found := make(chan *pump.Pipe, 1)
	s := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		found <- pump.AcceptedPipe(stream.Context())
		return nil
	}))
	go s.Serve(n.router.inner())
	defer s.Stop()
	conn, err := n.dial("router")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	var request pump.PipeRequest
	stream, err := meshv1.NewMeshServiceClient(conn).Attach(t.Context(), &request)
	if err == nil {
		_, err = stream.Recv()
	}
	if !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	if pipe := <-found; pipe == nil || pipe != request.Pipe {
		t.Errorf("the server has the pipe %p, and its client %p", pipe, request.Pipe)
	}
}
