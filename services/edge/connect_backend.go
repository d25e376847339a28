package edge

import (
	"context"
	"fmt"

	"go.opentelemetry.io/otel/trace"

	"github.com/skein-mesh/skein/internal/tracing"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/telemetry"
	"github.com/skein-mesh/skein/services/edge/admit"
	"github.com/skein-mesh/skein/services/edge/handshake"
	"github.com/skein-mesh/skein/services/edge/internal/backoff"
	"github.com/skein-mesh/skein/services/edge/internal/callout"
)

// connectBackend calls the connect handler. It implements [admit.Backend].
type connectBackend struct {
	*callout.Callout
	tracer telemetry.Tracer
	routed func() bool        // reports whether the edge reaches a router
	edge   channel.Connection // the part that all connections share
}

// Connect implements [admit.Backend].
func (a connectBackend) Connect(ctx context.Context, r *handshake.Request, claims []byte) (admit.ConnectResponse, error) {
	ctx, span := a.tracer.Begin(ctx, "", "edge connect", trace.SpanKindServer)
	resp, err := a.Callout.Connect(ctx, r, claims)
	if span != nil {
		a.edge.ID = r.Connection
		tracing.Text(span, tracing.Connection, a.edge.Text())
		tracing.Text(span, tracing.User, resp.User)
		if resp.Refused {
			tracing.Fail(span, "connect_refused", resp.Reason)
		} else if err != nil {
			tracing.Fail(span, "connect_failed", err.Error())
		}
		span.End()
	}
	return admit.ConnectResponse{
		User: resp.User, Assigns: resp.Assigns, Claims: resp.Claims, Refused: resp.Refused, Status: resp.Status, Reason: resp.Reason,
	}, a.blame(err)
}

// CheckOrigin implements [admit.Backend].
func (a connectBackend) CheckOrigin(ctx context.Context, r *handshake.Request) (bool, error) {
	allowed, err := a.Callout.CheckOrigin(ctx, r)
	return allowed, a.blame(err)
}

// blame marks the error of a call as one of the handler, unless this edge has no router.
func (a connectBackend) blame(err error) error {
	if err == nil || !a.routed() {
		return err
	}
	return fmt.Errorf("%w: %w", backoff.ErrHandler, err)
}
