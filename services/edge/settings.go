package edge

import (
	"net/http"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/services/edge/internal/admit"
	"github.com/skein-mesh/skein/services/edge/internal/callout"
	"github.com/skein-mesh/skein/services/edge/internal/drain"
	"github.com/skein-mesh/skein/services/edge/internal/longpoll"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
	"github.com/skein-mesh/skein/services/edge/internal/rights"
	"github.com/skein-mesh/skein/services/edge/internal/session"
	"github.com/skein-mesh/skein/services/edge/internal/socket"
)

// settings are a configuration, and everything that is derived from it. They are immutable: a
// reload replaces them as a whole, and the parts of the edge read their share for each use.
type settings struct {
	Config

	names    *namespace.Set
	patterns map[string]bool // of names
	callouts callout.Config
	draining drain.Config
	sockets  *socket.Settings
	mounts   []mountSettings   // in the order of [Edge.mounts]
	sessions []*session.Shared // of the mounts, and of their broadcasts over HTTP
	pages    http.Handler      // serves the requests that belong to no transport
}

// mountSettings are the settings of one mount.
type mountSettings struct {
	Mount

	admission *admit.Rules
	sessions  *session.Rules
	requests  *session.Rules     // for broadcasts over HTTP; nil if the mount has never had any
	longPoll  *longpoll.Settings // nil without long-poll
}

// newSettings derives the settings from a valid configuration that has the mounts of the edge.
func (e *Edge) newSettings(cfg Config) (*settings, error) {
	names, err := namespace.NewSet(cfg.Effective())
	if err != nil {
		return nil, err
	}
	s := &settings{Config: cfg, names: names, callouts: cfg.callouts(), draining: cfg.draining()}
	s.callouts.Incarnation = e.incarnation
	s.patterns = map[string]bool{}
	for _, n := range names.All() {
		s.patterns[n.Topics] = true
	}

	var sockets []socket.MountConfig
	for i, m := range cfg.mounts() {
		p := e.clients.mounts[i]
		derived := mountSettings{Mount: m}
		if derived.admission, err = p.authorizer.NewRules(m.Config, cfg.supabaseKeys(m)); err != nil {
			return nil, err
		}
		if derived.sessions, err = p.sessions.NewRules(e.sessionOptions(cfg, m, names)); err != nil {
			return nil, err
		}
		if p.longPoll != nil {
			derived.longPoll = p.longPoll.NewSettings(int(cfg.OutboxBytes), int(m.MaxMessageSize))
		}

		s.mounts = append(s.mounts, derived)
		s.sessions = append(s.sessions, p.sessions)
		sockets = append(sockets, m.MountConfig)
	}
	s.sockets = e.clients.sockets.NewSettings(cfg.limits(), sockets)

	pages := http.NewServeMux() // separate, so that its paths cannot conflict with those of mounts
	s.pages = pages
	if e.deps.Page != nil {
		pages.Handle("/", e.deps.Page)
	}
	return s, e.supabasePages(pages, s)
}

// current returns the settings in effect.
func (e *Edge) current() *settings { return e.settings.Load() }

// followSettings makes all parts read the current settings. The tracker of presence already does.
func (e *Edge) followSettings() {
	e.callout.Follow(func() *callout.Config { return &e.current().callouts })
	e.drain.Follow(func() *drain.Config { return &e.current().draining })
	e.admission.refusals.Follow(func() *admit.RefusalThrottle { return &e.current().RefusalThrottle })
	e.clients.sockets.Follow(func() *socket.Settings { return e.current().sockets })
	e.hub.SendQueueBytes = func() int { return e.current().sockets.SendQueueBytes() }

	for _, p := range e.clients.mounts {
		p.authorizer.Follow(func() *admit.Rules { return p.current().admission })
		p.sessions.Follow(func() *session.Rules { return p.current().sessions })
		if p.longPoll != nil {
			p.longPoll.Follow(func() *longpoll.Settings { return p.current().longPoll })
		}
	}
}

// sessionOptions returns the options for the sessions of a mount.
func (e *Edge) sessionOptions(c Config, m Mount, names *namespace.Set) protocol.MountOptions {
	limits := c.sessionLimits(m)
	limits.AllWaiting = e.admission.waitingBytes
	connect := map[admit.Connect]protocol.Connect{admit.ConnectToken: protocol.ConnectToken, admit.ConnectHandler: protocol.ConnectHandler}
	return protocol.MountOptions{
		Namespaces: names, Limits: limits, Connect: connect[m.Connect], CloseOnError: m.CloseOnError, CloseReasonEvent: m.CloseReasonEvent,
		Volatile: rights.NewVolatile(c.TokenVolatileClaims),
	}
}
