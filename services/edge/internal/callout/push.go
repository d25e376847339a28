package callout

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/meshcall"
	"github.com/skein-mesh/skein/internal/turns"
	"github.com/skein-mesh/skein/pkg/namespace"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	"github.com/skein-mesh/skein/services/edge/session"
)

// Push implements [session.Backend]. If the router publishes the broadcasts of the response, done
// is called after the hub has received them.
func (c *Callout) Push( //nolint:revive // the interface has that many arguments
	ns *namespace.Namespace, who session.Caller, event, ref string, p session.Payload, done func(session.PushResponse, error),
) {
	req := &handlerv1.PushRequest{Caller: c.caller(who), Event: clean(event), Ref: clean(ref), Key: clean(who.Key), Payload: payloadTo(p)}
	if c.flush == nil {
		send(c, c.spec(turns.Push, "push", ns, who, req), req, client.Push, converted(pushResponse, done))
		return
	}
	call := &delegatedPush{stopped: c.runCtx, scopedKey: who.ScopedKey}
	send(c, c.spec(turns.Push, "push", ns, who, req), req, call.invoke, converted(pushResponse, func(r session.PushResponse, err error) {
		r.Failed = call.receipt.Failed
		c.flush(call.receipt.Owners, func() { done(r, err) })
	}))
}

// delegatedPush is a call whose broadcasts the router publishes; see package pushcall.
type delegatedPush struct {
	stopped   context.Context // ends when the callout stops
	scopedKey string
	receipt   meshcall.Receipt // zero unless the call succeeded
}

// invoke is a [method]. The deadline of ctx applies only until the router sends its header.
// Otherwise a slow publish would cost the rest of a response that the handler returned in time.
func (d *delegatedPush) invoke(router client, ctx context.Context, req *handlerv1.PushRequest, opts ...grpc.CallOption) (*handlerv1.PushResponse, error) { //nolint:revive // the order of a method expression
	if ctx.Err() != nil {
		return nil, status.FromContextError(ctx.Err()).Err()
	}
	deadline, _ := ctx.Deadline()
	extended, cancel := context.WithDeadline(context.WithoutCancel(ctx), deadline.Add(meshcall.ExtraTime))
	defer cancel()
	defer context.AfterFunc(d.stopped, cancel)()
	extend := context.AfterFunc(ctx, cancel)
	stream, err := router.conn.NewStream(meshcall.Delegate(extended, d.scopedKey), &grpc.StreamDesc{}, handlerv1.ChannelHandler_Push_FullMethodName, opts...)
	if err == nil {
		err = stream.SendMsg(req)
	}
	if err == nil {
		_, err = stream.Header()
	}
	inTime, resp := extend(), &handlerv1.PushResponse{}
	if err == nil {
		err = stream.RecvMsg(resp)
	}
	switch {
	case err == nil:
		d.receipt = meshcall.ReceiptOf(stream.Trailer())
		return resp, nil
	case !inTime:
		return nil, status.FromContextError(ctx.Err()).Err()
	}
	return nil, err
}
