package client_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/client"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

func hang[Req, Resp any](ctx context.Context, _ *Req) (*Resp, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestErrorsMatchTheirContext(t *testing.T) {
	fakes := map[string]*fake{
		"silent": {publish: hang[routerv1.PublishRequest, routerv1.PublishResponse]},
		"busy": {
			publish: func(context.Context, *routerv1.PublishRequest) (*routerv1.PublishResponse, error) {
				return nil, status.Error(codes.ResourceExhausted, "busy")
			},
			batch: func(context.Context, *routerv1.PublishBatchRequest) (*routerv1.PublishBatchResponse, error) {
				failure := &routerv1.PublishError{Code: int32(codes.Unavailable)}
				return &routerv1.PublishBatchResponse{Results: []*routerv1.PublishResult{{Error: failure}}}, nil
			},
		},
	}
	fakes["silent"].batch = hang

	message := client.Message{Topic: "t", Event: "e", IdempotencyKey: "k"}
	publish := func(ctx context.Context, c *client.Client) error {
		_, err := c.PublishMessage(ctx, message)
		return err
	}
	batch := func(ctx context.Context, c *client.Client) error {
		_, err := c.PublishBatch(ctx, []client.Message{message})
		return err
	}
	history := func(ctx context.Context, c *client.Client) error {
		_, err := c.History(ctx, client.HistoryQuery{Topic: "t"})
		return err
	}

	withFakes(t, fakes, func(t *testing.T, n *network) {
		for i, row := range []struct {
			router    string
			batched   bool
			call      func(context.Context, *client.Client) error
			code      codes.Code // after the deadline
			uncertain bool
		}{
			{"silent", false, publish, codes.DeadlineExceeded, true},
			{"silent", true, publish, codes.DeadlineExceeded, true},
			{"silent", false, batch, codes.DeadlineExceeded, true},
			{"busy", false, publish, codes.ResourceExhausted, false},
			{"busy", false, batch, codes.Unavailable, true},
			{"absent", false, publish, codes.Unavailable, false},
			{"absent", false, history, codes.Unavailable, false},
		} {
			c := n.client(t, client.Options{Batch: row.batched, Timeout: 2 * time.Second}, row.router)
			err := row.call(t.Context(), c)
			if !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
				t.Errorf("row %d: got %v, want only context.DeadlineExceeded", i, err)
			}
			if status.Code(err) != row.code || errors.Is(err, client.ErrUncertain) != row.uncertain {
				t.Errorf("row %d: got %v, want %v, uncertain: %v", i, err, row.code, row.uncertain)
			}

			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(time.Second, cancel)
			err = row.call(ctx, c)
			if !errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("row %d: got %v, want only context.Canceled", i, err)
			}
			c.Close()
		}
	})
}
