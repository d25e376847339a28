package edge

import (
	"net/http"
	"strings"
	"testing"
)

func TestSupabaseClientsLearnWhatIsMissing(t *testing.T) {
	for _, c := range []struct {
		supabase   bool
		path, want string
	}{
		{false, "/realtime/v1/api/broadcast", "need the option supabase"},
		{true, "/auth/v1/token", "Supabase Auth is not supported"},
	} {
		e := servingWith(t, func(cfg *Config, _ *Deps) { cfg.Supabase = c.supabase })
		status, _, body := knock(t, http.MethodPost, "http://"+e.deps.Clients.Addr().String()+c.path)
		if status != http.StatusNotFound || !strings.Contains(body, c.want) {
			t.Errorf("%s: got %d %s, want 404 with %q", c.path, status, body, c.want)
		}
	}
}
