package edge

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/skein-mesh/skein/internal/callstream"
	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/cluster/seeds"
	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/failure"
	"github.com/skein-mesh/skein/internal/gossipkey"
	"github.com/skein-mesh/skein/internal/hostcheck"
	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/internal/tlsfiles"
	"github.com/skein-mesh/skein/internal/token"
	"github.com/skein-mesh/skein/services/edge/internal/admit"
	"github.com/skein-mesh/skein/services/edge/internal/callout"
	"github.com/skein-mesh/skein/services/edge/internal/drain"
	"github.com/skein-mesh/skein/services/edge/internal/longpoll"
	"github.com/skein-mesh/skein/services/edge/internal/presence"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
	"github.com/skein-mesh/skein/services/edge/internal/session"
	"github.com/skein-mesh/skein/services/edge/internal/socket"
)

// Config configures an edge.
type Config struct {
	ID                string        `conf:"id" usage:"id of this edge, unique in the fleet; empty uses the host name, or in Docker Compose a name such as edge-2, and a random suffix"`
	Listen            string        `conf:"listen" usage:"host:port where clients connect; $PORT decides the port if nothing else does"`
	Admin             string        `conf:"admin" usage:"host:port of /healthz, /readyz, /metrics and /debug/pprof; empty turns it off"`
	Agent             string        `conf:"agent" usage:"host:port for HAProxy's agent-check; empty turns it off"`
	Routers           seeds.List    `conf:"routers" usage:"addresses of some routers; the edge learns the remaining ones from them: host:port,... or file:PATH, dns:NAME[:PORT], dns:_SERVICE._tcp.NAME, kubernetes:[NAMESPACE/]SELECTOR[:PORT] or exec:COMMAND ARGS"`
	Cluster           string        `conf:"cluster" omit:"empty" usage:"name of the fleet, as on its routers; routers and presence instances of other fleets reject this edge. Empty joins any fleet at the addresses in routers"`
	DiscoveryInterval time.Duration `conf:"discovery-interval" usage:"time between two searches for routers with files, DNS, Kubernetes or commands"`
	UplinkBytes       conf.Size     `conf:"uplink-bytes" usage:"maximum size of the queue of published messages for each router; further pushes fail as overloaded"`
	Demo              bool          `conf:"demo" usage:"serve the demo page at /"`

	TraceClients bool `conf:"trace-clients" usage:"trust the trace context that clients send in the header or URL parameter traceparent; clients can then force the recording of their requests"`

	Insecure bool `conf:"insecure" usage:"allow gRPC without TLS to routers and presence instances on other machines; the edge then authenticates with the gossip key"`
	tlsfiles.TLS
	tlsfiles.Public
	gossipkey.Options // are read only without TLS

	failure.Option
	Sockets
	namespace.Settings
	Balance
	Draining
	telemetry.Config
	conf.Loaded

	Development bool // the edge is a part of skein dev
}

// Sockets configures the connections of clients.
type Sockets struct {
	MountOptions
	socket.Limits

	Mounts           []Mount       `conf:"mounts" reload:"rows" usage:"additional mounts next to /socket, as a list of mappings; missing values are those of the options with the same names"`
	SupabaseKeys     []string      `conf:"supabase-keys" reload:"true" usage:"API keys of which clients of the mount /realtime/v1 need one, such as the publishable key of your project; such a client connects without a token. Empty accepts every key" secret:"true"`
	MaxPendingPushes int           `conf:"max-pending-pushes" reload:"true" usage:"number of pushes of one socket without a reply at which Skein stops reading it for some seconds; if the backlog lasts, further pushes of its channel get the error overloaded"`
	MaxConnections   int           `conf:"max-connections" reload:"true" usage:"maximum number of client connections, including HTTP requests; 0 uses the descriptor limit (ulimit -n) minus a reserve. Further clients get status 503"`
	SocketsPerIP     int           `conf:"sockets-per-ip" reload:"true" usage:"maximum number of sockets for each IPv4 address or IPv6 /64 network; 0 turns the limit off"`
	ConnectInfo      []string      `conf:"connect-info" reload:"true" usage:"parts of the connection request that handlers receive: any of peer_data, x_headers, uri, user_agent, trace_context_headers, sec_websocket_headers, auth_token"`
	JoinRejection    time.Duration `conf:"join-rejection-delay" reload:"true" usage:"delay before the error reply to a rejected join; raise it to slow down clients that retry immediately. Other messages of the client wait, too"`
	Engine           string        `conf:"engine" usage:"socket engine: auto uses epoll on Linux, which needs the least memory, and portable everywhere else; portable uses two goroutines per connection"`
	Writer           string        `conf:"writer" usage:"system calls of the epoll engine: auto uses io_uring if the kernel and the container allow it, and one call for each socket otherwise; uring does the same, but logs a warning when it falls back; write never uses io_uring"`
	Loops            int           `conf:"loops" usage:"number of epoll loops; 0 starts one for every two CPUs"`

	MaxConnectionsPerUser int `conf:"max-connections-per-user" reload:"true" usage:"maximum number of connections of one user at each edge, over all mounts and transports; the token or the connect handler names the user. Further connections get status 429, unless an earlier one does not answer. 0 turns the limit off"`

	ProxyProtocol
	admit.RefusalThrottle `reload:"true"`
	HandlerWaitBytes      conf.Size     `conf:"handler-wait-bytes" reload:"true" usage:"memory for the handler calls of one namespace: this much for those at routers, of which each counts as at least 32 KiB, and as much for a queue; further calls fail"`
	ReplayBytes           conf.Size     `conf:"replay-bytes" reload:"true" usage:"memory for missed messages that wait for slow clients, in all sockets together; above it, Skein reads them again when the client has room. 0 uses the default"`
	TokenGrace            time.Duration `conf:"token-grace" reload:"true" usage:"time for a client to push a new token after its token expired; then the connection and the channels that need the token are closed"`
	TokenVolatileClaims   []string      `conf:"token-volatile-claims" reload:"true" usage:"claims that may change in a renewed token without a new decision of the join or connect handler, beside exp, iat, nbf and jti; list those that your identity provider changes with every token, such as fva, if no handler uses them"`
	PresenceInterval      time.Duration `conf:"presence-interval" reload:"true" usage:"minimum time between two presence_diff events of a topic; raise it to send fewer messages in busy topics"`
	token.Config          `reload:"true"`
}

// Balance configures the share of this edge.
type Balance struct {
	Group       string        `conf:"group" reload:"true" usage:"group of this edge, such as blue or green; a rollout moves connections from one group to another"`
	Revision    string        `conf:"revision" usage:"revision of the deployment, such as the pod-template-hash in Kubernetes. During a rolling restart with the same version, clients move to edges with the new revision, which do not restart again"`
	Advertise   string        `conf:"advertise" usage:"host:port where load balancers reach this edge, if they receive the edges from presence instances, such as Envoy (default: the listen address; if that is 0.0.0.0 or ::, the first private address of this host that is not on a bridge for containers)"`
	Capacity    int           `conf:"capacity" reload:"true" usage:"share of connections for this edge in percent; an edge with 200 gets twice as many as one with 100"`
	MaxLifetime time.Duration `conf:"max-lifetime" reload:"true" usage:"age at which a connection is closed, with a variation of 10 %; pending requests delay that by up to 7 minutes, and 0s turns the limit off"`
}

// maxCapacity is the maximum share in percent.
const maxCapacity = 1000

// Draining configures the drain when the edge stops, or when an operator drains it.
type Draining = drain.Options

// maxCluster is the maximum size of the name of a cluster in bytes, which gossip sets.
const maxCluster = 255

// routersPort is the default gRPC port of routers.
const routersPort = 5000

// Default returns a configuration for one machine, with a router that uses its defaults.
func Default() Config {
	sessions := session.DefaultLimits()
	var admission admit.Config
	admission.SetDefaults()

	return Config{
		Listen:            "127.0.0.1:4000",
		Admin:             "127.0.0.1:4001",
		Agent:             "127.0.0.1:4002",
		Routers:           seeds.List{fmt.Sprintf("127.0.0.1:%d", routersPort)},
		DiscoveryInterval: seeds.DefaultInterval,
		UplinkBytes:       16 << 20,
		Option:            failure.Option{FailureTimeout: failure.Default},
		Sockets: Sockets{
			MountOptions: MountOptions{
				Config:          admission,
				MountConfig:     socket.DefaultMount(),
				LongPollWindow:  longpoll.Defaults().Window,
				MaxJoins:        sessions.Channels,
				PushesPerSecond: sessions.Rate,
			},
			Limits:           socket.Defaults(),
			MaxPendingPushes: sessions.Unanswered,
			ConnectInfo:      callout.Parts(),
			ProxyProtocol:    ProxyProtocol{From: []string{"127.0.0.0/8", "::1/128"}},
			RefusalThrottle:  admit.DefaultRefusalThrottle(),
			Engine:           string(socket.Auto),
			Writer:           string(socket.AutoWriter),
			HandlerWaitBytes: callout.DefaultWaitBytes,
			ReplayBytes:      session.DefaultReplayBytes,
			TokenGrace:       sessions.Grace,
			PresenceInterval: presence.Default("", 0).Interval,
			Config:           token.Default(),
		},
		Settings: namespace.DefaultSettings(),
		Balance:  Balance{Capacity: 100},
		Draining: Draining{Delay: 3 * time.Second, Spread: drain.DefaultSpread, Wait: socket.Defaults().CloseWait, Calls: 20 * time.Second},
		Config:   telemetry.Default(),
	}
}

// Validate reports all errors in c.
func (c Config) Validate() error {
	var problems conf.Problems
	check := problems.Check

	if c.ID != "" {
		check(cluster.CheckID(c.ID) == nil, "id: %v", cluster.CheckID(c.ID))
	}
	for _, a := range []struct {
		name, address string
		required      bool
	}{{"listen", c.Listen, true}, {"admin", c.Admin, false}, {"agent", c.Agent, false}} {
		if a.address != "" || a.required {
			_, _, err := cluster.SplitHostPort(a.address)
			check(err == nil, "%s: %w", a.name, err)
		}
	}

	check(c.Group == "" || cluster.CheckID(c.Group) == nil, "group: %q must have up to %d letters, digits, '-', '.' and '_'", c.Group, cluster.MaxIDLen)
	check(c.Revision == "" || cluster.CheckID(c.Revision) == nil, "revision: %q must have up to %d letters, digits, '-', '.' and '_'", c.Revision, cluster.MaxIDLen)
	if c.Advertise != "" {
		err := cluster.CheckAddress(c.Advertise)
		check(err == nil, "advertise: %w", err)
	}
	check(c.Capacity >= 1 && c.Capacity <= maxCapacity, "capacity: must be 1 to %d, got %d", maxCapacity, c.Capacity)

	check(len(c.Cluster) <= maxCluster, "cluster: the name must have at most %d bytes", maxCluster)
	check(len(c.Routers) > 0, "routers: at least one address is required")
	problems.Add(c.Routers.Validate("routers", c.DiscoveryInterval), c.validatePlaintext(), failure.Check(c.Option))
	check(c.UplinkBytes >= 1<<20, "uplink-bytes: must be at least 1MiB, got %s", c.UplinkBytes)

	problems.Add(c.omissions())
	c.validate(check)
	c.validateVolatileClaims(check)
	callouts := c.callouts()
	// The namespace settings validate this timeout. A valid placeholder avoids a second report of the same error.
	callouts.ConnectTimeout = 1
	problems.Add(c.validateMounts(check), callouts.Validate(), c.draining().Validate(), c.RefusalThrottle.Validate(),
		c.Sockets.Config.Validate(), c.Settings.Validate(), c.Config.Validate(),
		c.TLS.Validate(), c.Public.Validate(), c.Options.Validate())
	return problems.Err()
}

// validatePlaintext reports remote routers without TLS. Routers that are discovered later
// are rejected when the edge connects to them.
func (c Config) validatePlaintext() error {
	if c.Insecure || c.TLS.Enabled() {
		return nil
	}

	sources, err := c.Routers.Sources("routers", routersPort)
	if err != nil {
		return nil //nolint:nilerr // reported with the list itself
	}

	var errs []error
	for _, source := range sources {
		static, _ := source.Strategy.(seeds.Static)
		for _, address := range static {
			if !hostcheck.Loopback(address) {
				errs = append(errs, fmt.Errorf("routers: %s: %w", address, tlsfiles.ErrPlaintext))
			}
		}
	}
	return errors.Join(errs...)
}

// validateMounts validates the common options, and each mount with default values for the
// missing ones, so that errors of common options are reported only once.
func (c Config) validateMounts(check func(ok bool, format string, args ...any)) error {
	errs := []error{c.mount().validate("")}
	seen := map[string]bool{}
	for _, m := range c.Mounts {
		check(!seen[m.Path], "mounts: %q is given twice", m.Path)
		seen[m.Path] = true
		errs = append(errs, m.inherit(Default().MountOptions).validate(fmt.Sprintf("mount %q: ", m.Path)))
	}

	eachValid := errors.Join(errs...) == nil && len(seen) == len(c.Mounts)
	if eachValid {
		errs = append(errs, checkPatterns(c.mounts()))
	}

	tokens := c.Sockets.Config
	hasConnectHandler := slices.ContainsFunc(c.mounts(), func(m Mount) bool { return m.Connect == admit.ConnectHandler })
	for _, m := range c.mounts() {
		check(!m.CallsHandler() || c.ConnectHandler != "", "mount %q: connect-handler is empty; set it to the URL or gRPC target of the backend, such as dns:///chat:50051", m.Path)
		check(!m.ExposesCookies(), "mount %q: connect-cookies needs a list in check-origin, such as "+
			"[https://app.example.com]. With own or off, a foreign page could connect as its visitor", m.Path)
		c.validateSupabaseLogin(m, check)
		check(len(m.ConnectCookies)+len(m.ConnectHeaders) == 0 || hasConnectHandler,
			"mount %q: only the connect handler receives connect-cookies and connect-headers; set connect to handler", m.Path)
		check(m.Connect != admit.ConnectToken || tokens.Enabled(),
			"mount %q: connect is token, but there are no keys to verify tokens; set token-secrets, token-keys or token-jwks", m.Path)
	}

	for _, n := range c.Namespaces {
		check(n.Join != namespace.JoinToken || tokens.Enabled() || hasConnectHandler,
			"namespace %q: join is token, but there are no keys to verify tokens; set token-secrets, token-keys or token-jwks", n.Topics)
	}
	return errors.Join(errs...)
}

func (s Sockets) validate(check func(ok bool, format string, args ...any)) {
	s.Check(check)
	check(s.MaxPendingPushes >= 1, "max-pending-pushes: must be at least 1, got %d", s.MaxPendingPushes)
	check(s.MaxConnections >= 0, "max-connections: must not be negative, got %d", s.MaxConnections)
	check(s.MaxConnectionsPerUser >= 0, "max-connections-per-user: must not be negative, got %d", s.MaxConnectionsPerUser)
	check(s.SocketsPerIP >= 0, "sockets-per-ip: must not be negative, got %d", s.SocketsPerIP)
	check(s.JoinRejection >= 0, "join-rejection-delay: must not be negative, got %s", s.JoinRejection)
	check(s.TokenGrace >= 0, "token-grace: must not be negative, got %s", s.TokenGrace)
	check(s.PresenceInterval > 0, "presence-interval: must be positive, got %s", s.PresenceInterval)
	s.ProxyProtocol.validate(check)
	check(s.Loops >= 0, "loops: must not be negative, got %d", s.Loops)

	switch socket.Engine(s.Engine) {
	case socket.Auto, socket.Portable:
	default:
		check(false, "engine: %q is neither auto nor portable", s.Engine)
	}
	switch socket.Writer(s.Writer) {
	case socket.AutoWriter, socket.WriteCalls, socket.UringWriter:
	default:
		check(false, "writer: %q is none of auto, write and uring", s.Writer)
	}
}

// closeWriteTime is the minimum time for closing a socket. With less, a busy process may
// close the connection before it has written the close frame.
const closeWriteTime = 100 * time.Millisecond

// limits returns the limits for package socket.
func (c Config) limits() socket.Limits {
	l := c.Limits
	l.CloseWait = max(c.Wait, closeWriteTime)
	return l
}

// draining returns the configuration of package drain.
func (c Config) draining() drain.Config {
	d := drain.Configure(c.Draining)
	d.MaxLifetime = c.MaxLifetime

	for _, n := range c.Namespaces {
		if n.Push == namespace.PushHandler {
			d.Timeout = max(d.Timeout, callstream.Push.Patience(n.Timeout)+n.Timeout)
		}
	}
	return d
}

// callouts returns the configuration of package callout.
func (c Config) callouts() callout.Config {
	return callout.Config{
		Edge: c.ID, ConnectInfo: c.ConnectInfo, ConnectTimeout: c.ConnectTimeout,
		WaitBytes: int(c.HandlerWaitBytes), TenantClaim: c.TenantClaim,
	}
}

// sessionLimits returns the limits for the sessions of a mount.
func (c Config) sessionLimits(m Mount) protocol.Limits {
	l := session.DefaultLimits()
	l.Channels = m.MaxJoins
	l.Rate = m.PushesPerSecond
	l.Unanswered = c.MaxPendingPushes
	l.RefusalDelay = c.JoinRejection
	l.Grace = c.TokenGrace
	return l
}
