package webhook

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"time"
)

const (
	gateCalls    = 5                // rejections without an accepted call that make a gate likely
	gateTime     = 10 * time.Minute // how long an accepted call, a rejection and a log line count
	maxGateLines = 8                // in gateTime
)

// gate notices that something in front of the handler rejects its calls, such as the host check
// of a framework or the login of a platform. The status is the same as for a decision of the
// application, so only a body without a reason points to it.
type gate struct {
	mu       sync.Mutex // guards the fields below
	accepted time.Time  // latest response of the handler itself
	rejected time.Time
	count    int    // rejections since the accepted call
	latest   string // describes the last of them
	logged   map[string]bool
	reset    time.Time // of logged
}

// observe records a response. It logs each kind of suspicious rejection once in gateTime.
func (g *gate) observe(ctx context.Context, log *slog.Logger, resp *http.Response, body []byte) {
	rejects := resp.StatusCode == http.StatusUnauthorized || resp.StatusCode == http.StatusForbidden
	csrf := rejects && bytes.Contains(body, []byte("CSRF"))
	switch {
	case csrf, rejects && (reason(body) == "" || resp.Header.Get("X-Amzn-Errortype") != ""): // API Gateway of AWS sends JSON
		text := fmt.Sprintf("status %d with %s", resp.StatusCode, summary(body))
		if !g.reject(text, time.Now()) {
			return
		}
		if csrf {
			log.WarnContext(ctx, "handler requires a CSRF token, exempt its routes from this check")
			return
		}
		log.WarnContext(ctx, "handler rejected a call without a reason, which may come from a host check, a login or a gateway", "response", text)
	case rejects, resp.StatusCode/100 == 2:
		g.mu.Lock()
		defer g.mu.Unlock()
		g.accepted, g.count = time.Now(), 0
	}
}

// reject counts a rejection, and reports whether to log it.
func (g *gate) reject(text string, now time.Time) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.rejected, g.latest = now, text
	g.count++
	if now.Sub(g.reset) >= gateTime {
		g.logged, g.reset = map[string]bool{}, now
	}
	if g.logged[text] || len(g.logged) >= maxGateLines {
		return false
	}
	g.logged[text] = true
	return true
}

// Blocked describes the latest response if all recent calls were rejected without a reason.
// Otherwise it returns "".
func (c *Conn) Blocked() string {
	g := &c.gate
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.count < gateCalls || time.Since(g.accepted) < gateTime || time.Since(g.rejected) >= gateTime {
		return ""
	}
	return g.latest
}
