package handlers

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/callstream"
	"github.com/skein-mesh/skein/internal/loglimit"
	"github.com/skein-mesh/skein/pkg/cluster"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

// Push implements skein.handler.v1.
func (p *Proxy) Push(ctx context.Context, req *handlerv1.PushRequest) (*handlerv1.PushResponse, error) {
	return callstream.ServeUnary[handlerv1.PushResponse](ctx, p, &callstream.Call{Request: req})
}

// pushed is the result of a push.
type pushed struct {
	resp    *handlerv1.PushResponse // nil after an error
	receipt callstream.Receipt
	err     error
	caller  *handlerv1.Caller // of the call that has this result
}

// push continues if the edge cancels the call or ends, because the handler may have stored a message.
// This router then publishes the broadcasts.
func (r call) push(
	ctx context.Context, req *handlerv1.PushRequest,
) (*handlerv1.PushResponse, callstream.Receipt, error) {
	if !r.calls.enter() {
		return nil, callstream.Receipt{}, callstream.ErrStopping
	}
	defer r.calls.leave()
	sender, err := cluster.ParseConnectionID(req.GetCaller().GetConnectionId())
	if r.publish == nil || err != nil { // without the id, only the caller can exclude the sender
		resp, err := r.callPush(ctx, req, nil)
		return resp, callstream.Receipt{}, err
	}
	from := originOf(req, sender, r.edge.Key)
	var result pushed
	if from.scopedKey == "" || r.routes().settings.Compatibility.EndsCallsAtTimeout() {
		result = r.pushOnce(ctx, req, from, &overtime{ctx: context.WithoutCancel(ctx), timedOut: r.failEarly(ctx)})
	} else {
		result = r.pushWithKey(ctx, req, from)
	}
	if len(result.receipt.Owners) > 0 && r.delivery != nil {
		result.receipt.Delivery = r.delivery(sender.Edge)
	}
	return result.resp, result.receipt, result.err
}

func (r call) failEarly(ctx context.Context) func(error) {
	return func(err error) { r.edge.FailEarly(ctx, err) }
}

// pushOnce calls the handler, and publishes the broadcasts of its response.
func (r call) pushOnce(ctx context.Context, req *handlerv1.PushRequest, from origin, more *overtime) pushed {
	result := pushed{caller: req.GetCaller()}
	result.resp, result.err = r.callPush(more.ctx, req, more)
	if more.late && result.err != nil && !more.copy {
		r.warnUnanswered(ctx, req, result.err)
	}
	if more.unanswered && req.GetKey() == "" {
		r.countLoss(ctx, plainPushClosed)
	}

	waits := ctx.Err() == nil && !more.late
	if len(result.resp.GetBroadcasts()) == 0 || !r.edge.Publish && waits { // an edge of an earlier version publishes them
		return result
	}
	result.receipt = from.once.do(ctx, func() callstream.Receipt {
		return awaitOutcomes(r.publishAll(ctx, from, result.resp.GetBroadcasts()), r.extend)
	})
	result.resp.Broadcasts = nil
	if result.receipt.Failed != nil && !waits {
		r.countLoss(ctx, unpublished)
		r.log.WarnContext(ctx, "broadcast of a handler was not published, and the sender's edge no longer waits",
			"topic", req.GetCaller().GetTopic(), "error", result.receipt.Failed)
	}
	return result
}

// unansweredLines limits the log lines about pushes without a response, for each namespace.
var unansweredLines = loglimit.Rule{Interval: time.Minute, Keys: 64} //nolint:gochecknoglobals // a constant

// warnUnanswered names a push that has timed out, and whose response has not followed.
func (r call) warnUnanswered(ctx context.Context, req *handlerv1.PushRequest, err error) {
	if status.Code(err) == codes.Internal || !r.unanswered.Allow(r.topics, unansweredLines) { // a crash has its own line
		return
	}
	r.log.WarnContext(ctx, "push timed out without a late response, so its broadcasts are lost unless a retry succeeds",
		"topic", req.GetCaller().GetTopic(), "event", quoted(req.GetEvent()), "retried", req.GetKey() != "", "error", err)
}

// callPush needs a caller that has entered the gate. more may be nil.
func (r call) callPush(
	ctx context.Context, req *handlerv1.PushRequest, more *overtime,
) (*handlerv1.PushResponse, error) {
	resp, err := exchange(ctx, r, req, r.timedPush, response[handlerv1.PushRequest, handlerv1.PushResponse]{
		check:    checkPush,
		reject:   func(r *handlerv1.Rejection) *handlerv1.PushResponse { return &handlerv1.PushResponse{Rejection: r} },
		overtime: more,
	})
	if r := resp.GetRejection(); r != nil {
		resp = &handlerv1.PushResponse{Reply: &handlerv1.Reply{Status: "error", Response: reasonPayload(r)}}
	}
	return resp, err
}
