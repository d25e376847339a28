package edge

import (
	"fmt"
	"slices"
	"strings"

	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/services/edge/internal/admit"
	"github.com/skein-mesh/skein/services/edge/internal/socket"
)

// unusedOptions returns the options that are set, but have no effect. A warning is minor
// unless the operator may believe that the option keeps clients out.
func (c Config) unusedOptions() []conf.Warning {
	defaults := Default()
	mounts := c.mounts()
	keys := c.Sockets.Enabled()
	some := func(is func(Mount) bool) bool { return slices.ContainsFunc(mounts, is) }
	handler := some(func(m Mount) bool { return m.CallsHandler() })
	closed := some(func(m Mount) bool { return m.Connect != admit.ConnectOpen })
	epoll := c.Engine != string(socket.Portable)
	const needsKeys, needsHandler, needsEpoll = "token-secrets, token-keys or token-jwks", "connect to handler", "engine to auto"

	var all []conf.Warning
	for _, o := range []struct {
		name       string
		set, works bool
		needs      string
		protects   bool
	}{
		{"connect-handler", c.ConnectHandler != "", handler, needsHandler, true},
		{"connect-timeout", c.ConnectTimeout != defaults.ConnectTimeout, handler, needsHandler, false},
		{"connect-info", !slices.Equal(c.ConnectInfo, defaults.ConnectInfo), handler, needsHandler, false},
		{"explain-rejections", some(func(m Mount) bool { return m.ExplainRejections }), closed || len(c.SupabaseKeys) > 0, "connect to token or handler", false},
		{"token-issuer", c.Issuer != "", keys, needsKeys, true},
		{"token-audience", len(c.Audience) > 0, keys, needsKeys, true},
		{"token-require-exp", c.RequireExpiry, keys, needsKeys, true},
		{"token-user-claim", c.UserClaim != defaults.UserClaim, keys, needsKeys, false},
		{"token-leeway", c.Leeway != defaults.Leeway, keys, needsKeys, false},
		{"token-grace", c.TokenGrace != defaults.TokenGrace, keys, needsKeys, false},
		{"token-volatile-claims", len(c.TokenVolatileClaims) > 0, keys, needsKeys, false},
		{"token-max-bytes", c.MaxBytes != defaults.MaxBytes, keys, needsKeys, false},
		{"token-jwks-refresh", c.Refresh != defaults.Refresh, c.JWKS != "", "token-jwks", false},
		{"supabase-keys", len(c.SupabaseKeys) > 0, some(Mount.forSupabase), "supabase", true},
		{"proxy-protocol-from", !slices.Equal(c.From, defaults.From), c.Proxied, "proxy-protocol", true},
		{"longpoll-window", c.LongPollWindow != defaults.LongPollWindow, some(func(m Mount) bool { return !m.WebSocketOnly }), "websocket-only to false", false},
		{"longpoll-binary", c.LongPollBinary, some(func(m Mount) bool { return !m.WebSocketOnly }), "websocket-only to false", false},
		{"writer", c.Writer != defaults.Writer, epoll, needsEpoll, false},
		{"loops", c.Loops != defaults.Loops, epoll, needsEpoll, false},
	} {
		if o.set && !o.works {
			all = append(all, conf.Warning{Option: o.name, Text: "has no effect", Fix: "Set " + o.needs + ", or remove it.", Minor: !o.protects})
		}
	}
	return all
}

// mountWarnings returns the options of mounts that other options undo.
func (c Config) mountWarnings() []conf.Warning {
	var all []conf.Warning
	mounts := c.mounts()
	openTopics := slices.ContainsFunc(c.Effective(), isOpen)
	keyedTopics := len(c.SupabaseKeys) > 0 && slices.ContainsFunc(mounts, Mount.forSupabase) &&
		slices.ContainsFunc(c.Effective(), func(n namespace.Namespace) bool { return n.Dialect == namespace.DialectSupabase && isOpen(n) })

	for i, m := range mounts {
		warn := func(applies, minor bool, text, fix string) {
			if applies {
				all = append(all, conf.Warning{Option: fmt.Sprintf("mount %q", m.Path), Text: text, Fix: fix, Minor: minor})
			}
		}
		warn(slices.ContainsFunc(mounts[:i], m.hiddenBy), false,
			"an earlier mount with a parameter receives its WebSockets, so its options do not apply", "Move it to the beginning of mounts.")
		warn(m.Connect != admit.ConnectOpen && mounts[0].Connect == admit.ConnectOpen && openTopics, true,
			"clients can join the same topics through /socket, which accepts all clients", "Set connect for all mounts, or join for the namespaces.")
		warn(m.Connect == admit.ConnectOpen && !m.forSupabase() && keyedTopics, false,
			"clients need none of supabase-keys here, and can join and broadcast to public Supabase channels", "Set connect to token or handler for this mount.")
		warn(m.MaxFrameSize > max(m.MaxMessageSize, socket.DefaultMount().MaxFrameSize), true,
			"max-fragmented-message-size also limits single frames, and is below max-frame-size", "Raise both.")
	}
	return all
}

// hiddenBy reports whether the path of another mount matches all URLs of m.
func (m Mount) hiddenBy(other Mount) bool {
	return slices.EqualFunc(strings.Split(other.Path, "/"), strings.Split(m.Path, "/"), func(theirs, own string) bool {
		return theirs == own || strings.HasPrefix(theirs, ":")
	})
}
