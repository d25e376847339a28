package router

import (
	"context"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/wait"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/exchange"
	"github.com/skein-mesh/skein/services/router/internal/fanout"
	"github.com/skein-mesh/skein/services/router/mesh"
)

// historyTimeout is the maximum time for which a call waits for the owner of a topic.
const historyTimeout = 5 * time.Second

// historyReader reads histories at the routers that own their topics.
type historyReader struct {
	*counts // of the subscriptions that resume

	exchange *exchange.Exchange
	mesh     *mesh.Mesh
	has      func(topic string) bool
}

var _ fanout.ResumeCounter = (*historyReader)(nil)

// Has implements [api.Histories].
func (r *historyReader) Has(topic string) bool { return r.has(topic) }

// storeFailed begins the message of an error that no other attempt would avoid.
const storeFailed = "the history store failed: "

// Read implements [api.Histories] and ReadHistory of skein.mesh.v1. The options of the owner
// decide whether and where a topic has a history.
func (r *historyReader) Read(ctx context.Context, req *meshv1.ReadHistoryRequest) (*meshv1.ReadHistoryResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, historyTimeout)
	defer cancel()
	for {
		page, owner, err := r.exchange.ReadHistory(ctx, req)
		conn, reachable := r.mesh.Conn(owner)
		switch {
		case err != nil:
			return nil, status.Error(codes.Unavailable, storeFailed+err.Error())
		case page != nil:
			return page, nil
		case owner != "" && req.GetForwarded():
			return nil, status.Errorf(codes.Unavailable, "the topic belongs to router %s now; try again", owner)
		case reachable:
			forwarded := proto.CloneOf(req)
			forwarded.Forwarded = true
			page, err := meshv1.NewMeshServiceClient(conn).ReadHistory(ctx, forwarded)
			if !ownerChanges(err) {
				return page, err
			}
		case !r.Has(req.GetTopic()):
			return nil, status.Errorf(codes.FailedPrecondition, "topic %q has no history; set history in its namespace, at routers and edges", req.GetTopic())
		}
		if !wait.Sleep(ctx, step) {
			return nil, status.Error(codes.Unavailable, "no router has the history of the topic now; try again")
		}
	}
}

// ownerChanges reports whether a forwarded read failed because the other router has lost the topic
// or its connection. The mesh cancels the calls of a connection that it closes, and a silent router lets them expire.
func ownerChanges(err error) bool {
	s := status.Convert(err)
	lost := s.Code() == codes.Canceled || s.Code() == codes.DeadlineExceeded
	return lost || s.Code() == codes.Unavailable && !strings.HasPrefix(s.Message(), storeFailed)
}
