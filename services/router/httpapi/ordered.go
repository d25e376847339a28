package httpapi

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/apikey"
	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/internal/limits"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// ordered serves the route for callers that read only the status of a response, such as the connectors of message
// queues. It has no method of its own: it passes the messages to PublishInOrder, a [part] at a time.
type ordered struct {
	checks   grpc.UnaryServerInterceptor
	service  routerv1.OutboxServiceServer
	refusals *refusalLog
}

// serve either responds, or returns an error.
func (o *ordered) serve(ctx context.Context, w http.ResponseWriter, r *http.Request) error {
	t, err := o.publish(ctx, r)
	if err != nil {
		return err
	}

	// After an error, the caller sends the messages again. Only now are the refused ones left behind.
	o.refusals.add(ctx, t)

	code, response := t.response()
	respond(w, code, append(marshal(response), '\n'))
	return nil
}

// publish returns an error unless each message is either published or refused.
func (o *ordered) publish(ctx context.Context, r *http.Request) (*tally, error) {
	texts, unusable := messagesIn(ctx, r)
	t := newTally(texts)
	if len(texts) == 0 { // the caller needs to hear about its key first
		if err := o.call(ctx, &part{tally: t}); err != nil {
			return nil, err
		}
		return t, unusable
	}

	// A part begins after the one before it has succeeded, so that no message overtakes a failed one.
	first := 0
	for chunk := range slices.Chunk(texts, limits.List) {
		if err := o.call(ctx, t.decode(chunk, first)); err != nil {
			return nil, t.interrupted(err, first)
		}
		first += len(chunk)
	}
	return t, nil
}

// messagesIn returns the texts of the messages of a request, when there is memory for them.
func messagesIn(ctx context.Context, r *http.Request) ([][]byte, error) {
	if r.Body == http.NoBody {
		return nil, errBodyDropped
	}

	body, _ := readAll(r.Body) // it is in memory
	declaresLines := strings.HasPrefix(strings.ToLower(r.Header.Get("Content-Type")), linesType)
	texts, count, err := splitMessages(body, declaresLines)
	if err != nil {
		return nil, err
	}

	err = growClaim(ctx, func(c *grpccall.Claim) error { return c.CoverItems(ctx, count, int64(len(body))) })
	if err != nil {
		return nil, err
	}
	return slices.AppendSeq(make([][]byte, 0, count), texts), nil
}

// call publishes a part. It returns an error if one of its messages needs a retry.
func (o *ordered) call(ctx context.Context, p *part) error {
	info := &grpc.UnaryServerInfo{FullMethod: routerv1.OutboxService_PublishInOrder_FullMethodName}
	resp, err := o.checks(ctx, p, info, func(ctx context.Context, _ any) (any, error) {
		if err := ctx.Err(); err != nil {
			return nil, status.FromContextError(err).Err()
		}
		p.tally.caller = apikey.Caller(ctx)
		return o.service.PublishInOrder(ctx, &routerv1.PublishInOrderRequest{Messages: p.messages})
	})
	if err != nil {
		return err
	}

	results, _ := resp.(*routerv1.PublishInOrderResponse)
	return p.record(results.GetResults())
}
