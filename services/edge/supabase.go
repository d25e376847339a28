package edge

import (
	"net/http"
	"slices"
	"strings"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/services/edge/internal/admit"
	"github.com/skein-mesh/skein/services/edge/internal/session"
	"github.com/skein-mesh/skein/services/edge/internal/supabase"
)

// forSupabase reports whether createClient of supabase-js connects to the mount.
func (m Mount) forSupabase() bool { return strings.HasSuffix(m.Path, supabase.Mount) }

// supabaseKeys returns the API keys for a mount, or nil if its clients have none.
func (c Config) supabaseKeys(m Mount) *admit.Supabase {
	noKeys := !c.Supabase && len(c.SupabaseKeys) == 0 && m.TokenParam != "apikey"
	if !m.forSupabase() || noKeys {
		return nil
	}
	return &admit.Supabase{Keys: c.SupabaseKeys}
}

// validateSupabaseLogin reports the settings under which connect: token would not do what it says. A Supabase client
// connects with the public API key of its project, and sends the user's token only with its joins.
func (c Config) validateSupabaseLogin(m Mount, check func(ok bool, format string, args ...any)) {
	if m.Connect != admit.ConnectToken || c.supabaseKeys(m) == nil {
		return
	}

	check(len(c.SupabaseKeys) > 0, "mount %q: connect is token, but Supabase clients connect with an API key, "+
		"which is no token; list the publishable or anon key of your project in supabase-keys", m.Path)
	for _, n := range c.Namespaces {
		check(!isOpen(n), "mount %q: connect is token, but Supabase clients connect with a public API key, "+
			"so every visitor could join the namespace %q, which has join: open. Set its join to token or handler. "+
			"If visitors may join it, add `{path: %[1]s, connect: open}` to mounts", m.Path, n.Topics)
	}
}

// isOpen reports whether every client that can connect may join the topics of a namespace.
func isOpen(n namespace.Namespace) bool { return n.Join == namespace.JoinOpen && !n.Bound() }

// supabasePages adds the HTTP requests of Supabase clients to the pages of new settings.
func (e *Edge) supabasePages(pages *http.ServeMux, s *settings) error {
	if slices.ContainsFunc(s.mounts, mountSettings.forSupabase) {
		supabase.RefuseOtherServices(pages)
	} else {
		pages.Handle(supabase.Mount+"/", supabase.Refuse("Supabase clients need the option supabase"))
	}

	needed := slices.ContainsFunc(s.names.All(), func(n *namespace.Namespace) bool { return n.Dialect == namespace.DialectSupabase })
	served := map[string]bool{} // /app and /app/socket have the same path
	for i, p := range e.clients.mounts {
		m, path := &s.mounts[i], supabase.Path(p.path)
		hasParameter := strings.Contains(p.path, ":")
		neverNeeded := !needed && p.requests == nil
		if served[path] || hasParameter || neverNeeded {
			continue
		}

		served[path] = true
		if err := p.serveRequests(path, s); err != nil {
			return err
		}
		if needed {
			api := supabase.Broadcasts{
				Mount: p.path, MaxBytes: int(m.MaxMessageSize), NextID: e.clients.nextID, Admit: p.authorize, Disconnects: &e.admission.disconnects, Sessions: p.requests,
				Budget: e.admission.requests, Routed: e.uplink.Ready,
			}
			api.Handle(pages)
		}
	}
	return nil
}

// serveRequests adds the sessions of the broadcasts at a path to new settings.
func (p *mountServer) serveRequests(path string, s *settings) (err error) {
	m := &s.mounts[p.index]
	if p.requests == nil {
		deps := p.sessions.Deps
		deps.Mount = path
		deps.Occupants = nil
		if p.requests, err = session.NewShared(deps, s.sessionLimits(m.Mount)); err != nil {
			return err
		}
		p.requests.Follow(func() *session.Rules { return p.current().requests })
	}

	s.sessions = append(s.sessions, p.requests)
	m.requests, err = p.requests.NewRules(p.edge.sessionOptions(s.Config, m.Mount, s.names))
	return err
}
