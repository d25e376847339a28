package peers

import (
	"context"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/failure"
	"github.com/skein-mesh/skein/internal/wait"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// historyTimeout is the maximum time for which a call waits for the owner of a topic.
const historyTimeout = failure.Request

// historyRetry is the time between two attempts to read.
const historyRetry = 20 * time.Millisecond

// storeFailed begins the message of an error that no other attempt would avoid.
const storeFailed = "the history store failed: "

// ReadHistory reads a history at the router that owns its topic. The options of the owner decide whether and where
// the topic has a history. Without a reachable owner, it tries again only while hasHistory is true.
func (m *Mesh) ReadHistory(
	ctx context.Context, req *meshv1.ReadHistoryRequest, hasHistory func(topic string) bool,
) (*meshv1.ReadHistoryResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, m.config.FailureTimeout.Extend(historyTimeout))
	defer cancel()
	deadline, _ := ctx.Deadline()

	for {
		page, owner, err := m.exchange.Histories.Read(ctx, req)
		conn, reachable := m.Conn(owner)
		switch {
		case err != nil && !time.Now().Before(deadline): // the wait for an owner has left the store too little time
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
		case !hasHistory(req.GetTopic()):
			return nil, status.Errorf(codes.FailedPrecondition, "topic %q has no history; set history in its namespace, at routers and edges", req.GetTopic())
		}

		if !wait.Sleep(ctx, historyRetry) {
			return nil, status.Error(codes.Unavailable, "no router has the history of the topic now; try again")
		}
	}
}

// ownerChanges reports whether a forwarded read failed because the other router has lost the topic
// or its connection. The mesh cancels the calls of a connection that it closes, and a silent router lets them expire.
func ownerChanges(err error) bool {
	s := status.Convert(err)
	lost := s.Code() == codes.Canceled || s.Code() == codes.DeadlineExceeded
	unavailable := s.Code() == codes.Unavailable && !strings.HasPrefix(s.Message(), storeFailed)
	return lost || unavailable
}
