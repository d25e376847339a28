package admit

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/skein-mesh/skein/services/edge/handshake"
)

// filtered replaces secret values in logs.
const filtered = "[FILTERED]"

// jwtStart reveals a token that a client has sent in the wrong parameter.
const jwtStart = "eyJ"

// Limits for client data in one log line.
const (
	maxLoggedParams = 20
	maxLoggedValue  = 100 // in runes
)

// logged returns the loggable parts of a request. They are only formatted if the line is
// logged.
func (g judge) logged(r *handshake.Request) slog.LogValuer { return loggedRequest{g, r} }

type loggedRequest struct {
	gate    judge
	request *handshake.Request
}

// LogValue implements [slog.LogValuer].
func (l loggedRequest) LogValue() slog.Value {
	return slog.GroupValue(
		slog.String("mount", l.gate.deps.Mount),
		slog.String("transport", string(l.request.Transport)),
		slog.String("remote", l.request.Remote.String()),
		slog.String("params", l.gate.params(l.request.Params)),
	)
}

// params formats parameters without secret values.
func (g judge) params(all url.Values) string {
	names := slices.Sorted(maps.Keys(all))
	var words []string
	for i, name := range names {
		if i == maxLoggedParams {
			words = append(words, fmt.Sprintf("and %d more", len(names)-i))
			break
		}

		value := filtered
		if !g.secret(name) && !strings.Contains(all.Get(name), jwtStart) {
			value = fmt.Sprintf("%.*q", maxLoggedValue, all.Get(name))
		}
		words = append(words, fmt.Sprintf("%.*q: %s", maxLoggedValue, name, value))
	}
	return strings.Join(words, ", ")
}

// secret reports whether the value of a parameter must not be logged.
func (g judge) secret(name string) bool {
	if name == g.config.TokenParam || name == keyParam {
		return true
	}
	lower := strings.ToLower(name)
	return slices.ContainsFunc(g.config.FilterParams, func(word string) bool {
		return strings.Contains(lower, strings.ToLower(word))
	})
}

// logRefusal logs the reason of a rejection for operators.
func (g judge) logRefusal(ctx context.Context, r *handshake.Request, v decision) {
	args := []any{"status", v.refusal.Status, "request", g.logged(r)}
	if v.detail != nil {
		args = append(args, "detail", v.detail.Error())
	}
	g.deps.Rejected.Add(ctx, v.outcome.String(), "socket refused", args...)
}
