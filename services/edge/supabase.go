package edge

import (
	"net/http"
	"slices"
	"strings"

	"github.com/skein-mesh/skein/pkg/namespace"
	"github.com/skein-mesh/skein/services/edge/admit"
	"github.com/skein-mesh/skein/services/edge/internal/supabase"
	"github.com/skein-mesh/skein/services/edge/session"
)

// forSupabase reports whether createClient of supabase-js connects to the mount.
func (m Mount) forSupabase() bool { return strings.HasSuffix(m.Path, supabase.Mount) }

// supabaseKeys returns the API keys for a mount, or nil if its clients have none.
func (c Config) supabaseKeys(m Mount) *admit.Supabase {
	if !m.forSupabase() || !c.Supabase && len(c.SupabaseKeys) == 0 && m.TokenParam != "apikey" {
		return nil
	}
	return &admit.Supabase{Keys: c.SupabaseKeys}
}

// supabasePages adds the HTTP requests of Supabase clients to the pages of the edge.
func (e *Edge) supabasePages(pages *http.ServeMux, names *namespace.Set) error {
	if slices.ContainsFunc(e.cfg.mounts(), Mount.forSupabase) {
		supabase.RefuseOtherServices(pages)
	} else {
		pages.Handle(supabase.Mount+"/", supabase.Refuse("Supabase clients need the option supabase"))
	}
	if !slices.ContainsFunc(names.All(), func(n *namespace.Namespace) bool { return n.Dialect == namespace.DialectSupabase }) {
		return nil
	}
	served := map[string]bool{} // /app and /app/socket have the same path
	for _, p := range e.mounts {
		deps := p.sessions.Deps
		deps.Mount, deps.Occupants = supabase.Path(p.Path), nil
		if served[deps.Mount] || strings.Contains(p.Path, ":") {
			continue
		}
		served[deps.Mount] = true
		sessions, err := session.NewShared(deps, e.cfg.sessionLimits(p.Mount))
		if err != nil {
			return err
		}
		e.sessions = append(e.sessions, sessions)
		api := supabase.Broadcasts{
			Mount: p.Path, MaxBytes: int(p.MaxMessageSize), NextID: e.nextID, Admit: p.authorize, Disconnects: &e.disconnects, Sessions: sessions,
		}
		api.Handle(pages)
	}
	return nil
}
