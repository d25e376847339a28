// Package dashboard is the web dashboard of a fleet. Its pages connect with phoenix.js.
//
// The dashboard serves their channels itself, so they work while the edges of the fleet do not.
// It reads the state of the fleet over gRPC. The pages of one session share a subscription, which
// has the credentials of that session, and ends with its last page.
//
// The topics are "fleet" for the overview, "topic:NAME" for one topic of the fleet, and
// "user:NAME" or "user:conn:ID" for connections. Pages push "search", "compare", "preview" and
// "run" to "fleet", and ask the other topics for their state with "describe".
package dashboard

import (
	"context"
	"log/slog"
	"net"
	"net/url"
	"slices"

	"golang.org/x/sync/semaphore"

	"github.com/skein-mesh/skein/internal/apikey"
	"github.com/skein-mesh/skein/internal/dashboard/settings"
	"github.com/skein-mesh/skein/internal/hostcheck"
	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/lifecycle"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// Deps are the dependencies of a dashboard.
type Deps struct {
	Listener net.Listener    // for browsers; Run closes it
	Fleet    Fleet           // to observe
	Name     string          // of the fleet
	Demo     bool            // the process also serves the demo page
	Security rpc.Security    // has the API keys of users; the zero value has none
	Ticket   string          // if it is set, users need it once to log in; see [Dashboard.URL]
	Scopes   []string        // of the credentials of Fleet, for users without a login; empty for all
	Hosts    hostcheck.Names // allowed names in URLs, in addition to that of [settings.Dashboard]
	Log      *slog.Logger

	Revise func(*fleetv1.Overview) // changes each overview before the pages get it; may be nil
}

// Dashboard serves the pages. Create it with [New], and call Run once.
type Dashboard struct {
	// Static after construction.
	deps     Deps
	sessions *sessions
	login    *login
	sockets  *semaphore.Weighted
	topics   *feeds
}

// New returns a dashboard. o must be valid.
func New(o settings.Dashboard, deps Deps) (*Dashboard, error) {
	if u, err := url.Parse(o.URL); err == nil && o.URL != "" {
		deps.Hosts = append(slices.Clip(deps.Hosts), u.Hostname())
	}

	if len(deps.Scopes) == 0 {
		deps.Scopes = apikey.Scopes()
	}

	d := &Dashboard{deps: deps, sessions: newSessions(deps.Security.Keys), sockets: semaphore.NewWeighted(maxSockets)}
	d.login = newLogin(o, deps, d.sessions)
	d.topics = newFeeds(d.feed)
	return d, nil
}

// Run serves until ctx ends.
func (d *Dashboard) Run(ctx context.Context) error {
	defer d.topics.running.Wait()
	return lifecycle.Run(ctx, lifecycle.Func(d.serve), lifecycle.Func(d.followKeys))
}

// followKeys ends the sessions whose API keys a reload has removed or restricted.
func (d *Dashboard) followKeys(ctx context.Context) error {
	replaced := make(chan struct{}, 1)
	stopWatching := d.deps.Security.WatchKeys(func() {
		wait.Wake(replaced)
	})
	defer stopWatching()

	for {
		d.sessions.endInvalid()
		select {
		case <-ctx.Done():
			return nil
		case <-replaced:
		}
	}
}
