package webhook

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"github.com/skein-mesh/skein/internal/loglimit"
	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/services/router/internal/handlers/pool"
)

const (
	gatewayLogTime  = 10 * time.Minute // how long a log line counts
	maxGatewayLines = 8                // in gatewayLogTime
)

// gatewayDetector notices that something in front of the handler rejects its calls, such as the host check
// of a framework or the login of a platform. The status is the same as for a decision of the
// application, so only a body without a reason points to it.
type gatewayDetector struct {
	calls steps.Counter // a call has worked if the handler itself has responded
	lines loglimit.Limiter
}

// observe records a response. It logs each kind of suspicious rejection once in gatewayLogTime.
func (g *gatewayDetector) observe(ctx context.Context, log *slog.Logger, resp pool.Response, body []byte) {
	rejects := resp.Status == http.StatusUnauthorized || resp.Status == http.StatusForbidden
	csrf := rejects && bytes.Contains(body, []byte("CSRF"))

	switch {
	case csrf, rejects && lacksOwnReason(resp, body):
		text := fmt.Sprintf("status %d with %s", resp.Status, summary(body))
		g.calls.Failed("no reason", func() string { return text })

		if !g.lines.Allow(text, loglimit.Rule{Interval: gatewayLogTime, Keys: maxGatewayLines}) {
			return
		}
		if csrf {
			log.WarnContext(ctx, "handler requires a CSRF token, exempt its routes from this check")
			return
		}
		log.WarnContext(ctx,
			"handler rejected a call without a reason, which may come from a host check, a login or a gateway",
			"response", text)
	case rejects, resp.Success():
		g.calls.Worked("")
	}
}

// lacksOwnReason reports whether a rejection has no reason that the application has written. The API Gateway of AWS
// sends a reason in JSON too, so only its header reveals it.
func lacksOwnReason(resp pool.Response, body []byte) bool {
	return reason(body) == "" || resp.Header.Get("X-Amzn-Errortype") != ""
}

// Blocked describes the latest response if all recent calls were rejected without a reason.
// Otherwise it returns "".
func (c *Conn) Blocked() string {
	var calls steps.Summary
	calls.Add(c.gateway.calls.Report())
	cause, _ := calls.Fails()
	return cause.Example
}
