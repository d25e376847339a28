// Package dashboard is the web dashboard of a fleet. It is an application on Skein, like
// any other: a backend with handlers, whose pages connect with phoenix.js.
//
// The pages connect to an edge and a router of their own, which run in the same process and
// are not part of the observed fleet. The backend reads the state of the observed fleet over
// gRPC, and publishes it to this router. There is one subscription for all pages, and none
// while no page is open, so that the cost depends neither on the clients of the fleet nor on
// the number of pages.
//
// The topics are "fleet" for the overview, "topic:NAME" for one topic of the fleet, and
// "user:NAME" or "user:conn:ID" for connections. Pages push "search", "preview" and "run" to
// "fleet".
package dashboard

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/dashboard/settings"
	"github.com/skein-mesh/skein/internal/solo"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/hostcheck"
	"github.com/skein-mesh/skein/pkg/lifecycle"
	"github.com/skein-mesh/skein/pkg/rpc"
	"github.com/skein-mesh/skein/pkg/telemetry"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// Deps are the dependencies of a dashboard.
type Deps struct {
	Listener net.Listener    // for browsers; Run closes it
	Fleet    Fleet           // to observe
	Name     string          // of the fleet
	Demo     bool            // the process also serves the demo page
	Security rpc.Security    // has the API keys of users; the zero value has none
	Ticket   string          // if it is set, users need it once to log in; see [Dashboard.URL]
	Hosts    hostcheck.Names // allowed names in URLs, in addition to that of [settings.Dashboard]
	Log      *slog.Logger
}

// Dashboard serves the pages. Create it with [New], and call Run once.
type Dashboard struct {
	// Static after construction.
	deps     Deps
	sessions *sessions
	login    *login
	memory   rpc.Memory // of the backend
	private  *private
	router   routerv1.RouterServiceClient // the private one
	topics   *feeds
	overview overview
}

// New returns a dashboard. o must be valid.
func New(o settings.Dashboard, deps Deps) (*Dashboard, error) {
	if u, err := url.Parse(o.URL); err == nil && o.URL != "" {
		deps.Hosts = append(slices.Clip(deps.Hosts), u.Hostname())
	}
	d := &Dashboard{deps: deps, memory: rpc.ListenMemory()}
	var err error
	if d.private, err = newPrivate(o, deps.Listener, d.memory, http.HandlerFunc(d.serveHTTP)); err != nil {
		return nil, err
	}
	conn, err := d.private.memory.Client()
	if err != nil {
		return nil, err
	}
	d.router = routerv1.NewRouterServiceClient(conn)
	d.sessions = newSessions(d.disconnect, deps.Security.Keys)
	d.login = newLogin(o, deps, d.sessions)
	d.topics = newFeeds(d.feed)
	return d, nil
}

// stopPatience is short, because a page loses nothing if it misses the close.
const stopPatience = 200 * time.Millisecond

// Run serves until ctx ends.
func (d *Dashboard) Run(ctx context.Context) error {
	ctx = solo.With(ctx, &solo.Stop{Patience: stopPatience, CloseWait: stopPatience}) // for the private edge and router
	server := rpc.NewServer(telemetry.Nop(), d.deps.Log, grpc.MaxRecvMsgSize(rpc.MaxMessageSize))
	handlerv1.RegisterChannelHandlerServer(server, &handler{Dashboard: d})
	backend := lifecycle.Func(func(ctx context.Context) error { return rpc.Serve(ctx, server, d.memory) })
	return lifecycle.Run(ctx, slices.Concat([]lifecycle.Component{backend, d.topics}, d.private.components, []lifecycle.Component{lifecycle.Func(d.followKeys)})...)
}

// followKeys ends the sessions whose API keys a reload has removed or restricted.
func (d *Dashboard) followKeys(ctx context.Context) error {
	replaced := make(chan struct{}, 1)
	defer d.deps.Security.WatchKeys(func() {
		wait.Wake(replaced)
	})()
	for {
		d.sessions.endInvalid(ctx)
		select {
		case <-ctx.Done():
			return nil
		case <-replaced:
		}
	}
}

func (d *Dashboard) serveHTTP(w http.ResponseWriter, r *http.Request) { d.login.ServeHTTP(w, r) }

// disconnect closes the pages of a session that has ended.
func (d *Dashboard) disconnect(ctx context.Context, session string) {
	_, err := d.router.Disconnect(ctx, &routerv1.DisconnectRequest{Target: &routerv1.DisconnectRequest_User{User: session}})
	if err != nil {
		d.deps.Log.WarnContext(ctx, "dashboard: pages of an ended session were not closed", "error", err)
	}
}
