package callstream

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/rpc"
)

// Releases before 0.4.0 make a unary call for each call of a handler. 0.3.0 has the terms and the
// receipt in the metadata, and sends the header early in place of the notice about publishing. If one
// side is older still, the response keeps its broadcasts, and the edge publishes them.

// Names of the metadata.
const (
	namespaceName = "skein-namespace-bin"
	keyName       = "skein-push-key-bin"
	ownerName     = "skein-owner"
	failedName    = "skein-failed"
)

// unary makes a call without the stream.
func (c *Client) unary(ctx context.Context, call *Call) (sent bool, err error) {
	if n := call.Namespace; n.Topics != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, namespaceName, n.digest+n.Topics)
	}

	var p peer.Peer
	if call.Publish {
		err = c.unaryPush(metadata.AppendToOutgoingContext(ctx, keyName, call.Key), call, grpc.Peer(&p))
	} else {
		err = c.conn.Invoke(ctx, call.Method, call.Request, call.Response, grpc.Peer(&p))
	}

	if status.Code(err) != codes.Unavailable {
		return true, err
	}
	reachedRouter := p.Addr != nil && !rpc.OtherCluster(err)
	return reachedRouter, err
}

// unaryPush applies the deadline of ctx only until the router sends its header.
func (c *Client) unaryPush(ctx context.Context, call *Call, option grpc.CallOption) error {
	if ctx.Err() != nil {
		return status.FromContextError(ctx.Err()).Err()
	}

	deadline, _ := ctx.Deadline()
	extended, cancel := context.WithDeadline(context.WithoutCancel(ctx), deadline.Add(ExtraTime))
	defer cancel()
	defer context.AfterFunc(c.ctx, cancel)()
	extend := context.AfterFunc(ctx, cancel)

	stream, err := c.conn.NewStream(extended, &grpc.StreamDesc{}, call.Method, option)
	if err == nil {
		err = stream.SendMsg(call.Request)
	}
	if err == nil {
		_, err = stream.Header()
	}

	inTime := extend()
	if err == nil {
		err = stream.RecvMsg(call.Response)
	}

	switch {
	case err == nil:
		call.Receipt = receiptOf(stream.Trailer())
	case !inTime:
		return status.FromContextError(ctx.Err()).Err()
	}
	return err
}

func receiptOf(trailer metadata.MD) Receipt {
	r := Receipt{Owners: trailer.Get(ownerName)}
	for _, text := range trailer.Get(failedName) {
		switch text {
		case channel.ErrOverloaded.Error():
			r.Failed = channel.ErrOverloaded
		case channel.ErrHistoryBytes.Error():
			r.Failed = channel.ErrHistoryBytes
		default:
			r.Failed = channel.ErrUnavailable
		}
	}
	return r
}

// ServeUnary passes a unary call of an edge to a handler, and returns its response.
func ServeUnary[Response any](ctx context.Context, h Handler, call *Call) (*Response, error) {
	for _, value := range metadata.ValueFromIncomingContext(ctx, namespaceName) {
		if len(value) >= digestSize {
			call.Namespace = Namespace{value[digestSize:], value[:digestSize]}
		}
	}
	for _, key := range metadata.ValueFromIncomingContext(ctx, keyName) {
		call.Publish, call.Key = true, key
	}

	if deadline, ok := ctx.Deadline(); ok {
		if call.Publish {
			deadline = deadline.Add(-ExtraTime)
		}
		call.Timeout = max(time.Until(deadline), 1)
	}

	// Header and trailer fail only if the edge no longer waits.
	if err := h.Serve(ctx, call, func() { _ = grpc.SendHeader(ctx, nil) }); err != nil {
		return nil, err
	}

	trailer := metadata.MD{ownerName: call.Receipt.Owners}
	if err := call.Receipt.Failed; err != nil {
		trailer.Set(failedName, err.Error())
	}
	_ = grpc.SetTrailer(ctx, trailer)

	response, _ := any(call.Response).(*Response)
	return response, nil
}
