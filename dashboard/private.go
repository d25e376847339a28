package dashboard

import (
	"net"
	"net/http"
	"time"

	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/dashboard/settings"
	"github.com/skein-mesh/skein/pkg/cluster"
	"github.com/skein-mesh/skein/pkg/cluster/seeds"
	"github.com/skein-mesh/skein/pkg/lifecycle"
	"github.com/skein-mesh/skein/pkg/namespace"
	"github.com/skein-mesh/skein/pkg/rpc"
	"github.com/skein-mesh/skein/pkg/telemetry"
	"github.com/skein-mesh/skein/pkg/version"
	"github.com/skein-mesh/skein/services/edge"
	"github.com/skein-mesh/skein/services/edge/admit"
	"github.com/skein-mesh/skein/services/router"
)

const (
	mount          = "/dashboard/socket"
	maxConnections = 256
	target         = "dashboard:0" // of the backend, for the private router

	// callTimeout is longer than the timeout of calls to the fleet, so that pages receive
	// their error.
	callTimeout = fleetTimeout + 2*time.Second
)

// private is an edge and a router for the pages. They use telemetry of their own, which
// records nothing, so that the metrics and logs of the process only describe its service.
type private struct {
	memory     rpc.Memory // of the router
	components []lifecycle.Component
}

func newPrivate(o settings.Dashboard, listener net.Listener, backend rpc.Memory, page http.Handler) (*private, error) {
	tel := telemetry.Nop()
	p := &private{memory: rpc.ListenMemory()}
	rules := namespace.DefaultSettings()
	rules.ConnectHandler, rules.ConnectTimeout, rules.Namespaces = target, callTimeout, nil
	for _, topics := range []string{topicFleet, prefixTopic + "*", prefixUser + "*"} {
		n := namespace.Namespace{Topics: topics, Join: namespace.JoinHandler, Push: namespace.PushHandler, Handler: target, Timeout: callTimeout}
		n.SetDefaults()
		rules.Namespaces = append(rules.Namespaces, n)
	}

	self := cluster.NewRegistry().Member(cluster.Member{
		ID: "dashboard-router", Incarnation: cluster.NewIncarnation(), Role: cluster.RoleRouter, State: cluster.StateJoining,
		Address: "dashboard-router", Version: version.Version,
	})
	routing := router.Default()
	routing.Settings = rules
	r, err := router.New(routing, router.Deps{
		Listener: p.memory, Membership: self, Telemetry: tel,
		Dial:     func(string) (*grpc.ClientConn, error) { return p.memory.Client() },
		Handlers: func(string) (*grpc.ClientConn, error) { return backend.Client() },
	})
	if err != nil {
		return nil, err
	}

	c := edge.Default()
	c.ID = "dashboard-edge"
	c.Admin = ""
	c.Agent = ""
	c.Settings = rules
	c.Delay, c.Spread, c.Wait = 0, 0, time.Second // the pages have no other edge
	c.MaxConnections, c.Loops = maxConnections, 1
	c.OutboxBytes = 4 << 20 // the timeline of a large fleet
	c.Connect, c.Compress, c.WebSocketOnly = admit.ConnectHandler, true, true
	c.CheckOrigin = []string{"conn"} // the default also allows other ports of the host
	if o.URL != "" {
		c.CheckOrigin = append(c.CheckOrigin, o.Origin())
	}
	c.Mounts = []edge.Mount{{Path: mount}}
	e, err := edge.New(c, edge.Deps{
		Clients: listener, Page: page, Telemetry: tel, Seeds: seeds.Static{"dashboard-router"},
		Dial:  func(string) (*grpc.ClientConn, error) { return p.memory.Client() },
		Usage: func() (time.Duration, uint64, error) { return 0, 0, nil }, // no presence instance reads it
	})
	p.components = []lifecycle.Component{self, r, e}
	return p, err
}
