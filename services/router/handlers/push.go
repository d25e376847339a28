package handlers

import (
	"context"

	"github.com/skein-mesh/skein/internal/callstream"
	"github.com/skein-mesh/skein/pkg/cluster"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

// Push implements skein.handler.v1.
func (p *Proxy) Push(ctx context.Context, req *handlerv1.PushRequest) (*handlerv1.PushResponse, error) {
	return callstream.ServeUnary[handlerv1.PushResponse](ctx, p, &callstream.Call{Request: req})
}

// push continues if the edge cancels the call or ends, because the handler may have stored a message.
// This router then publishes the broadcasts.
func (r call) push(ctx context.Context, req *handlerv1.PushRequest) (resp *handlerv1.PushResponse, receipt callstream.Receipt, _ error) {
	sender, err := cluster.ParseConnectionID(req.GetCaller().GetConnectionId())
	if r.publish == nil || err != nil { // without the id, only the caller can exclude the sender
		resp, err = r.callPush(ctx, req)
		return resp, receipt, err
	}
	if !r.calls.enter() {
		return nil, receipt, callstream.ErrStopping
	}
	defer r.calls.leave()
	resp, err = r.callPush(context.WithoutCancel(ctx), req)
	if len(resp.GetBroadcasts()) == 0 || !r.edge.Publish && ctx.Err() == nil { // an edge of an earlier version publishes them
		return resp, receipt, err
	}
	receipt = awaitOutcomes(r.publishAll(ctx, originOf(req, sender, r.edge.Key), resp.GetBroadcasts()), r.extend)
	resp.Broadcasts = nil
	if len(receipt.Owners) > 0 && r.delivery != nil {
		receipt.Delivery = r.delivery(sender.Edge)
	}
	if receipt.Failed != nil && ctx.Err() != nil {
		r.log.WarnContext(ctx, "broadcast of a handler was not published, and the sender's edge no longer waits",
			"topic", req.GetCaller().GetTopic(), "error", receipt.Failed)
	}
	return resp, receipt, nil
}

func (r call) callPush(ctx context.Context, req *handlerv1.PushRequest) (*handlerv1.PushResponse, error) {
	resp, err := forward(ctx, r, req, r.timedPush, response[handlerv1.PushRequest, handlerv1.PushResponse]{
		check:  checkPush,
		reject: func(r *handlerv1.Rejection) *handlerv1.PushResponse { return &handlerv1.PushResponse{Rejection: r} },
	})
	if r := resp.GetRejection(); r != nil {
		resp = &handlerv1.PushResponse{Reply: &handlerv1.Reply{Status: "error", Response: reasonPayload(r)}}
	}
	return resp, err
}
