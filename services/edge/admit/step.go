package admit

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/services/edge/handshake"
)

// countRefusal reports a rejected client to skein doctor. A request that comes neither from a page nor
// from a client library is taken for a scanner.
func (g judge) countRefusal(r *handshake.Request, v decision) {
	if !r.HasOrigin && !r.Params.Has("vsn") && r.Transport != handshake.SSE {
		return
	}
	g.deps.Rejected.At(steps.Connect).Failed(v.outcome.String(), func() string {
		switch {
		case v.outcome == tokenMissing:
			return fmt.Sprintf("the parameter %q is missing or empty; the client sent %.30q", g.config.TokenParam, slices.Sorted(maps.Keys(r.Params)))
		case v.outcome == handlerRefused:
			return fmt.Sprintf("status %d, %v; %s", v.refusal.Status, v.detail, g.cookieNames(r))
		case v.detail != nil:
			return v.detail.Error()
		}
		return http.StatusText(v.refusal.Status)
	})
}

// cookieNames says which cookies of a request have reached the handler, without their values.
func (g judge) cookieNames(r *handshake.Request) string {
	var sent []string
	for pair := range strings.SplitSeq(strings.Join(r.AllHeaders.Values("Cookie"), ";"), ";") {
		if name, _, ok := strings.Cut(strings.TrimSpace(pair), "="); ok {
			sent = append(sent, name)
		}
	}
	if len(sent) == 0 {
		return "the client sent no cookie"
	}
	return fmt.Sprintf("connect_cookies passed %.30q of the cookies %.30q", slices.Sorted(maps.Keys(g.config.forwarded(r).Cookies)), sent)
}
