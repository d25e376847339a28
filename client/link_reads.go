package client

import (
	"context"
	"sync"

	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/internal/wait"
	presencev1 "github.com/skein-mesh/skein/proto/gen/skein/presence/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// onlyReads reports whether a unary method changes nothing. It is not enough that a call can be repeated, like a
// publish with an idempotency key: on a dead connection, its result would become uncertain, and a stalled one could
// deliver it long after its copy.
func onlyReads(method string) bool {
	switch method {
	case routerv1.RouterService_History_FullMethodName,
		presencev1.PresenceService_List_FullMethodName,
		presencev1.PresenceService_Count_FullMethodName,
		presencev1.PresenceService_IsOnline_FullMethodName:
		return true
	}
	return false
}

// sendDuringCheck makes a call on the connection that is being checked. It cancels the call if the check selects
// another connection. A call without a response is sent again, and counts as unsent until then.
func (l *link) sendDuringCheck(
	ctx context.Context, checked <-chan struct{}, send func(context.Context, *grpc.ClientConn) error,
) error {
	conn := l.acquire()
	defer l.release(conn)

	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	watching.Go(func() {
		ended := wait.For(ctx, checked)
		if ended && !l.isCurrent(conn) {
			cancel()
		}
	})

	err := send(ctx, conn)
	if a, ok := ctx.Value(attemptKey{}).(*attempt); ok && unanswered(err) {
		a.sent.Store(nil)
	}
	return err
}
