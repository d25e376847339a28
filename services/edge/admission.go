package edge

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/services/edge/internal/admit"
	"github.com/skein-mesh/skein/services/edge/internal/backoff"
	"github.com/skein-mesh/skein/services/edge/internal/monitor"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
	"github.com/skein-mesh/skein/services/edge/internal/rights"
	"github.com/skein-mesh/skein/services/edge/internal/session"
	"github.com/skein-mesh/skein/services/edge/internal/socket"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
	"github.com/skein-mesh/skein/services/edge/internal/userlimit"
)

// admission has the limits that all mounts share for new clients, and the disconnects that can overtake a handshake.
// Its fields are static, and each of them is safe for concurrent use. The requests in the lobby use at most
// waitingBytes, and so do those in requests.
type admission struct {
	started      time.Time // disconnects has none from before this time
	maxHeader    int
	waitingBytes int // the messages that wait for handlers may use as much

	addresses   socket.Addresses
	users       userlimit.Table
	refusals    *admit.Refusals
	lobby       *backoff.Lobby
	requests    *backoff.Budget // for streams that open, and for broadcasts over HTTP
	disconnects admit.Disconnects
}

// newAdmission returns the admission for a limit of memory, which is 0 if unknown. The lobby delays a refusal only
// while a tenth of the connections is free, so that delayed refusals never make the edge full.
func newAdmission(cfg Config, memory uint64, connections func() (now, limit int), started time.Time) *admission {
	const share, most = 8, 512 << 20
	bytes := int(min(cmp.Or(memory/share, most), most))
	spare := func() bool {
		now, limit := connections()
		return now < limit-limit/10
	}

	return &admission{
		started: started, maxHeader: int(cfg.MaxHeader), waitingBytes: bytes, refusals: admit.NewRefusals(cfg.RefusalThrottle),
		lobby: &backoff.Lobby{Bytes: bytes, Spare: spare}, requests: &backoff.Budget{Bytes: bytes},
	}
}

// costOf returns the approximate memory of a request while it waits, in bytes.
func (a *admission) costOf(r *transport.Request) int {
	const (
		fixed  = 24 << 10 // the stack of its goroutine, and small buffers
		copies = 4        // of its text: parsed, for the handler, and encoded
		field  = 64       // of a parameter or a header, in maps
	)

	text, fields := len(r.URL.RawQuery), len(r.Params)
	for name, values := range r.AllHeaders {
		for _, value := range values {
			text += len(name) + len(value)
			fields++
		}
	}
	return fixed + a.maxHeader + copies*(text+fields*field)
}

// authorize decides about a request, within its trace.
func (p *mountServer) authorize(ctx context.Context, r *transport.Request) (protocol.Hello, backoff.Refusal) {
	if !transport.HasTraits(r.Transport) {
		const body = "this transport has no row in the table of traits"
		return protocol.Hello{}, backoff.Refusal{Status: http.StatusInternalServerError, Body: body}
	}

	if p.edge.cfg.TraceClients {
		ctx = monitor.ClientTrace(ctx, r)
	}
	traceContext := telemetry.Bytes(ctx)

	var span *monitor.ConnectSpan
	if p.current().CallsHandler() {
		id := channel.Connection{Edge: p.edge.cfg.ID, Incarnation: p.edge.incarnation, ID: r.Connection}
		ctx, span = monitor.BeginConnect(ctx, p.edge.deps.Telemetry.Tracer, id)
	}

	client, refusal := p.decide(ctx, r)
	client.Trace = traceContext
	if span != nil {
		span.Finish(client, refusal)
	}
	return client, refusal
}

// decide applies the rules of the mount and the connection limit of the user. A request that may have to wait needs
// memory in the lobby, and is refused at once if there is none. If a refusal names a time to retry, and the client
// would ignore that time, decide delays the refusal.
func (p *mountServer) decide(ctx context.Context, r *transport.Request) (protocol.Hello, backoff.Refusal) {
	traits := transport.TraitsOf(r.Transport)
	e := p.edge
	began := time.Now()
	waitsByItself := r.Params.Has(backoff.Param) || r.Params.Has(rights.IdentifyParam)
	r.Params.Del(backoff.Param)

	// A request waits for the connect handler, or for the other connections of its user to answer a ping.
	mayWait := p.current().CallsHandler() || e.current().MaxConnectionsPerUser > 0
	if mayWait {
		cost := e.admission.costOf(r)
		entered := e.admission.lobby.Enter(cost)
		if !entered {
			e.rejected.Add(ctx, "handshakes_waiting", "socket refused", "mount", p.path, "detail", "too many clients wait for the connect handler")
			return protocol.Hello{}, backoff.Refusal{
				Status: http.StatusTooManyRequests, Body: channel.ErrOverloaded.Error(),
				RetryAfter: backoff.Soon(), Follows: waitsByItself,
			}
		}
		defer e.admission.lobby.Leave(cost)
	}

	client, refusal := p.authorizer.Admit(ctx, r)
	r.AllHeaders = nil // Only the decision needs them, and the request may stay in memory.

	if traits.OneWay && client.Grant != nil { // the other parameters become those of its joins
		r.Params.Del(p.current().TokenParam)
	}

	if refusal.Status == 0 && traits.Stays {
		hasRoom := e.admission.users.MakeRoom(ctx, client.SocketUser())
		if !hasRoom {
			p.recordTooMany(ctx, client.SocketUser())
			refusal = backoff.Refusal{Status: http.StatusTooManyRequests, Body: userlimit.ReasonTooMany, RetryAfter: backoff.Least + backoff.Soon()}
		}
	}
	if refusal.RetryAfter == 0 {
		return client, refusal
	}

	if traits.Impatient && !waitsByItself {
		return protocol.Hello{}, e.admission.lobby.Hold(ctx, refusal, began)
	}
	refusal.Follows = waitsByItself
	return protocol.Hello{}, refusal
}

// recordTooMany shows operators that a user has reached max-connections-per-user.
func (p *mountServer) recordTooMany(ctx context.Context, user string) {
	const detail = "the user has reached max-connections-per-user"
	p.edge.rejected.Add(ctx, "user_limit", "socket refused", "mount", p.path, "user", user, "detail", detail)
	p.edge.rejected.At(steps.Connect).Failed("user_limit", func() string { return detail })
	p.edge.monitor.Endings.Add(user, session.Ending{Kind: session.ConnectionRejected, Reason: userlimit.ReasonTooMany, Detail: detail})
}

// countedOccupants also reports the end of each socket to the limit of its user.
type countedOccupants struct {
	session.Occupants

	users   *userlimit.Table
	clients *clients
}

// Leave implements [session.Occupants].
func (o countedOccupants) Leave(who any, returns bool) {
	if s, ok := who.(*session.Session); ok {
		o.users.Leave(s.ConnectionID())
	}

	if returns && o.clients.restarting.Load() {
		return // Grace times end with the process, so the client would be reported as offline.
	}
	o.Occupants.Leave(who, returns)
}
