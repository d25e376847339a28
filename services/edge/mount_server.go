package edge

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/admit"
	"github.com/skein-mesh/skein/services/edge/internal/backoff"
	"github.com/skein-mesh/skein/services/edge/internal/longpoll"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
	"github.com/skein-mesh/skein/services/edge/internal/session"
	"github.com/skein-mesh/skein/services/edge/internal/socket"
	"github.com/skein-mesh/skein/services/edge/internal/sse"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
	"github.com/skein-mesh/skein/services/edge/internal/userlimit"
)

// mountServer serves one mount.
type mountServer struct {
	path       string
	index      int // in the mounts of [clients] and of [settings]
	edge       *Edge
	authorizer *admit.Authorizer
	sessions   *session.Shared
	transports map[string]httpTransport // by the suffix of their path
	longPoll   *longpoll.Server         // one of them; may be nil

	requests *session.Shared // for broadcasts over HTTP; nil until a namespace needs it. Only reloads use the field
}

// current returns the settings of the mount.
func (p *mountServer) current() *mountSettings { return &p.edge.current().mounts[p.index] }

// newMounts creates the servers of all mounts. It returns the mounts for WebSockets, and the
// handler of all other requests. newParts must have been called.
func (e *Edge) newMounts() ([]socket.Mount, http.Handler, error) {
	names, err := namespace.NewSet(e.cfg.Effective())
	if err != nil {
		return nil, nil, err
	}

	var mounts []socket.Mount
	for _, m := range e.cfg.mounts() {
		p, err := e.newMountServer(m, names)
		if err != nil {
			return nil, nil, err
		}
		e.clients.mounts = append(e.clients.mounts, p)
		mounts = append(mounts, socket.Mount{Path: m.Path, Admit: p.admit, MountConfig: m.MountConfig})
	}
	return mounts, e.pages(), nil
}

// newMountServer creates the server of a mount.
func (e *Edge) newMountServer(m Mount, names *namespace.Set) (*mountServer, error) {
	tel := e.deps.Telemetry
	p := &mountServer{path: m.Path, index: len(e.clients.mounts), edge: e, transports: map[string]httpTransport{}}
	var err error
	p.authorizer, err = admit.New(m.Config, admit.Deps{
		Mount: m.Path, Tokens: e.tokens, Backend: connectBackend{e.callout, e.uplink.Ready},
		Refusals: e.admission.refusals, Rejected: e.rejected, Endings: e.monitor.Endings, Log: tel.Log, Meter: tel.Meter,
		Supabase: e.cfg.supabaseKeys(m),
	})
	if err != nil {
		return nil, err
	}

	deps := e.sessions
	deps.Mount, deps.Namespaces = m.Path, names
	deps.CloseOnError, deps.CloseReasonEvent = m.CloseOnError, m.CloseReasonEvent
	deps.Dropped = func(user string, messages int, why error) {
		e.rejected.Add(context.Background(), "closed socket: "+why.Error(), "messages dropped", "mount", m.Path, "user", user, "messages", messages) //nolint:forbidigo // the socket has closed
	}
	deps.Rejected = func(topic, user, reason string) {
		e.rejected.Add(context.Background(), reason, "join refused", "mount", m.Path, "topic", topic, "user", user) //nolint:forbidigo // the join's context is that of its socket
	}
	p.sessions, err = session.NewShared(deps, e.cfg.sessionLimits(m))
	if err != nil {
		return nil, err
	}

	for _, kind := range m.httpTransports() {
		p.transports[kind.suffix] = kind.create(p, m)
	}
	return p, nil
}

// admit implements [transport.Admit].
func (p *mountServer) admit(ctx context.Context, r *transport.Request) (func(transport.Conn) transport.Handler, backoff.Refusal) {
	mark := p.edge.admission.disconnects.Mark()
	admitted := p.edge.current()
	left, wasMoved := takeDeparture(r.Params)
	client, refusal := p.authorize(ctx, r)
	if refusal.Status != 0 {
		return nil, refusal
	}

	if wasMoved && p.edge.admission.mayHaveMissedDisconnect(client.SocketUser(), left) {
		client.Expected = client.Expected.WithLoginCheck()
	}

	return func(c transport.Conn) transport.Handler {
		if client.Rejected != "" {
			p.edge.clients.explained.Add(1)
			return session.NewRejected(c, client)
		}
		if s, ok := c.(*sse.Stream); ok {
			reserved := s.Reserve(p.edge.admission.requests, p.edge.uplink.Ready())
			if !reserved {
				return transport.NoHandler{}
			}
		}
		client.Deflate = c.Deflates()
		return p.open(c, client, mark, admitted)
	}, refusal
}

// open creates the session of a client. mark and admitted are the position in the list of disconnects and the settings
// at the start of its admission.
//
// A disconnect or a reload during the admission has found no session, so open checks for both after it has attached
// the session. The additional check before that only prevents that a banned user is reported as online.
func (p *mountServer) open(c transport.Conn, client protocol.Hello, mark admit.Mark, admitted *settings) transport.Handler {
	disconnected := p.closeIfDisconnected(c, client, mark)
	if disconnected {
		return transport.NoHandler{}
	}
	entered := p.edge.admission.users.Enter(client.SocketUser(), c)
	if !entered { // another handshake has taken the last place
		p.recordTooMany(context.Background(), client.SocketUser()) //nolint:forbidigo // the request has ended
		c.Close(wsframe.CodePolicy, userlimit.ReasonTooMany)
		return transport.NoHandler{}
	}

	p.edge.rejected.At(steps.Connect).Worked("")
	s := session.New(c, p.sessions, client)
	c.Attach(s)
	p.closeIfDisconnected(c, client, mark)

	admissionIsStale := p.edge.current() != admitted || p.edge.tokens.Revoked(client.Grant)
	if admissionIsStale {
		outdated := p.edge.review.session(c, s, session.Change{Events: true})
		if outdated {
			p.edge.review.postpone(c)
		}
	}
	return s
}

func (p *mountServer) closeIfDisconnected(c transport.Conn, client protocol.Hello, mark admit.Mark) bool {
	reason, applies := p.edge.admission.disconnects.Since(mark, client, c.ID())
	if applies {
		c.Close(wsframe.CodeGoingAway, reason)
	}
	return applies
}

// pages returns the handler for the HTTP transports, the health checks of load balancers
// and all other requests. Cloud load balancers can often check only the port that
// receives the clients. No mount conflicts with /readyz, because the paths of all mounts
// end with the name of a transport.
func (e *Edge) pages() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /readyz", telemetry.Readiness(e.Ready))
	for _, p := range e.clients.mounts {
		for suffix, s := range p.transports {
			mux.Handle(pattern(p.path)+suffix, s.Handler(p.path))
			mux.Handle(pattern(p.path)+suffix+"/{$}", s.Handler(p.path))
		}
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) { e.current().pages.ServeHTTP(w, r) })
	return mux
}

// checkPatterns returns an error for paths that [http.ServeMux] rejects with a panic.
func checkPatterns(mounts []Mount) (err error) {
	var m Mount
	defer func() {
		if recover() != nil {
			err = fmt.Errorf("mounts: long-poll cannot serve %q; its parameters must begin with a letter, and it must not overlap with another path", m.Path)
		}
	}()

	mux := http.NewServeMux()
	for _, m = range mounts {
		for _, kind := range m.httpTransports() {
			mux.Handle(pattern(m.Path)+kind.suffix, mux)
		}
	}
	return nil
}

// pattern converts a mount's path to a pattern of [http.ServeMux].
func pattern(path string) string {
	segments := strings.Split(path, "/")
	for i, s := range segments {
		if name, ok := strings.CutPrefix(s, ":"); ok {
			segments[i] = "{" + name + "}"
		}
	}
	return strings.Join(segments, "/")
}
