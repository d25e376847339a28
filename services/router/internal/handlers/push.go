package handlers

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/callstream"
	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/loglimit"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

// pushResult is the result of one handler call for a push. The zero value means that there is none.
type pushResult struct {
	resp    *handlerv1.PushResponse // nil after an error
	receipt callstream.Receipt      // the outcome of the broadcasts that this router has published
	err     error
	caller  *handlerv1.Caller // of the call that has this result
}

// push passes a push to its handler, and publishes the broadcasts of the response. It continues if the edge cancels
// the call or exits, because the handler may have stored a message that subscribers would otherwise never receive.
func (c call) push(
	ctx context.Context, req *handlerv1.PushRequest,
) (*handlerv1.PushResponse, callstream.Receipt, error) {
	if !c.gate.enter() {
		return nil, callstream.Receipt{}, callstream.ErrStopping
	}
	defer c.gate.leave()

	sender, err := cluster.ParseConnectionID(req.GetCaller().GetConnectionId())
	if err != nil {
		return nil, callstream.Receipt{}, status.Errorf(codes.InvalidArgument, "connection_id: %v", err)
	}

	result := c.pushInOrder(ctx, req, originOf(req, sender, c.edge.Key))

	// Delivery is the position of the latest delivery that this router has queued for the sender's edge. The edge holds
	// the reply until it has received that one, so that the reply cannot overtake the broadcasts.
	if len(result.receipt.Owners) > 0 && c.delivery != nil {
		result.receipt.Delivery = c.delivery(sender.Edge)
	}
	return result.resp, result.receipt, result.err
}

// pushOnce calls the handler, and publishes the broadcasts of its response.
func (c call) pushOnce(ctx context.Context, req *handlerv1.PushRequest, from origin, repeats bool) (pushResult, ending) {
	f := &flight{call: c, repeats: repeats}
	result := pushResult{caller: req.GetCaller()}
	result.resp, result.err = f.callPush(context.WithoutCancel(ctx))
	if f.late && result.err != nil {
		c.warnUnanswered(ctx, req, result.err)
	}
	if f.unanswered() && req.GetKey() == "" {
		c.countLoss(ctx, plainPushClosed)
	}

	edgeWaits := ctx.Err() == nil && !f.late
	if len(result.resp.GetBroadcasts()) == 0 {
		return result, f.ending
	}

	result.receipt = from.once.do(ctx, func() callstream.Receipt {
		outcomes := c.publishAll(ctx, from, result.resp.GetBroadcasts())
		return awaitOutcomes(outcomes, c.extendWait)
	})
	result.resp.Broadcasts = nil // the edge has no use for them

	if result.receipt.Failed != nil && !edgeWaits {
		c.countLoss(ctx, unpublished)
		c.log.WarnContext(ctx, "broadcast of a handler was not published, and the sender's edge no longer waits",
			"topic", req.GetCaller().GetTopic(), "error", result.receipt.Failed)
	}
	return result, f.ending
}

// unansweredLines limits the log lines about pushes without a response, for each namespace.
var unansweredLines = loglimit.Rule{Interval: time.Minute, Keys: 64} //nolint:gochecknoglobals // a constant

// warnUnanswered logs a push that has timed out, and whose response has not followed.
func (c call) warnUnanswered(ctx context.Context, req *handlerv1.PushRequest, err error) {
	if !c.unansweredLog.Allow(c.topics, unansweredLines) {
		return
	}
	c.log.WarnContext(ctx, "push timed out without a late response, so its broadcasts are lost unless a retry succeeds",
		"topic", req.GetCaller().GetTopic(), "event", quoted(req.GetEvent()), "retried", req.GetKey() != "", "error", err)
}

// callPush calls the handler, and turns a rejection into an error reply. The caller has entered the gate.
func (f *flight) callPush(ctx context.Context) (*handlerv1.PushResponse, error) {
	resp := &handlerv1.PushResponse{}
	if err := f.callBackend(ctx, resp); err != nil {
		return nil, err
	}
	if f.stayedOpen {
		f.noteSlow(ctx)
	}

	if rejection := resp.GetRejection(); rejection != nil {
		resp = &handlerv1.PushResponse{Reply: &handlerv1.Reply{Status: "error", Response: reasonPayload(rejection)}}
	}
	return resp, nil
}
