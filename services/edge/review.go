package edge

import (
	"context"
	"runtime"
	"sync"
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/admit"
	"github.com/skein-mesh/skein/services/edge/internal/session"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
)

// Clients that have to join or connect again do so one after the other, one per redecideInterval, so that handlers see
// no burst. Their old rules apply meanwhile, so all of them must be done within redecideTime. They wait for slow
// handlers only as far as that time allows, and the interval shrinks if there are many clients.
const (
	redecideInterval = 10 * time.Millisecond
	redecideTime     = time.Minute
)

// review applies changed rules and keys to the open connections. It visits one connection at a
// time, and holds no lock that deliveries need.
//
// What is no longer allowed ends at once. A connection is outdated if its client has to join or connect again before
// the new rules can decide. It waits in the queue outdated until Run gives it its turn, which ends the affected
// channels or the socket. Suspended connections (suspend.go) wait in the same queue, and their turn closes them.
type review struct {
	edge *Edge
	wake chan struct{} // capacity one: outdated has a new element

	mu       sync.Mutex // guards the fields below
	outdated []transport.Conn
	listed   map[uint64]bool // their ids
	deadline time.Time       // for all of them
	before   *namespace.Set  // the namespaces before the reload that outdated the first of them

	suspended map[uint64]suspension // some of them, by the id of their connection
}

// replaced records the namespaces that a reload has replaced.
func (r *review) replaced(names *namespace.Set) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.outdated) == 0 {
		r.before = names
	}
}

// all reviews every session.
func (r *review) all(ctx context.Context, change session.Change) {
	var open []transport.Conn
	for c := range r.edge.clients.conns {
		open = append(open, c.Conn)
	}

	var outdated []transport.Conn
	for i, c := range open {
		isOutdated := r.one(c, change)
		if isOutdated {
			outdated = append(outdated, c)
		}
		if i%64 == 0 {
			runtime.Gosched()
		}
	}

	for _, s := range r.edge.finishing() {
		s.Reload(session.Change{})
	}

	if len(outdated) > 0 {
		r.edge.deps.Telemetry.Log.InfoContext(ctx, "clients join or connect again, so that the new rules decide", "sockets", len(outdated))
		r.postpone(outdated...)
	}
}

// one reviews a connection, and reports whether its client has to join or connect again.
func (r *review) one(c transport.Conn, change session.Change) (outdated bool) {
	s := conn{c}.session()
	if s == nil {
		return false
	}
	s.CheckToken()
	return r.session(c, s, change)
}

// session applies the current rules to the socket and then to its channels. With change.Rejoin, it ends what is
// outdated. Otherwise it only reports whether anything is.
func (r *review) session(c transport.Conn, s *session.Session, change session.Change) (outdated bool) {
	info := c.Info()
	mount := r.edge.clients.mountAt(info.Mount)
	standing, reason := mount.authorizer.Review(s)
	switch {
	case info.Transport == transport.SSE && !mount.current().SSE:
		s.Disconnect("", "", "server-sent events are off")
		return false
	case standing == admit.Forbidden:
		s.Disconnect("", "", reason)
		return false
	case standing == admit.Undecided && change.Rejoin:
		s.Close(wsframe.CodeRestart, reason)
		return false
	}
	mustRejoin := s.Reload(change)
	return mustRejoin || standing == admit.Undecided
}

// postpone queues connections for their turn. Each new one restarts the deadline of the whole queue.
func (r *review) postpone(outdated ...transport.Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.listed == nil {
		r.listed = map[uint64]bool{}
	}
	for _, c := range outdated {
		if !r.listed[c.ID()] {
			r.listed[c.ID()] = true
			r.outdated = append(r.outdated, c)
			r.deadline = time.Now().Add(redecideTime)
		}
	}
	wait.Wake(r.wake)
}

// closeInTurn queues suspended clients.
func (r *review) closeInTurn(clients []suspension) {
	conns := make([]transport.Conn, len(clients))
	r.mu.Lock()
	for i, s := range clients {
		conns[i] = s.conn
		r.suspended[s.conn.ID()] = s
	}
	r.mu.Unlock()
	r.postpone(conns...)
}

// first returns the first outdated connection, or nil. share is its part of the remaining time.
func (r *review) first() (c transport.Conn, before *namespace.Set, share time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.outdated) == 0 {
		r.outdated, r.listed = nil, nil
		return nil, nil, 0
	}
	return r.outdated[0], r.before, time.Until(r.deadline) / time.Duration(len(r.outdated))
}

// step lets the first outdated client join again if its handlers have room, or if the others would
// otherwise be late. It returns when the next step is due, or nil if no connection is outdated.
func (r *review) step() <-chan time.Time {
	c, before, share := r.first()
	if c == nil {
		return nil
	}

	proceed := share <= redecideInterval
	if !proceed {
		proceed = r.admit(c, before)
	}
	if proceed {
		r.redecideFirst(c)
	}
	return time.After(min(redecideInterval, share))
}

// admit reports whether the handlers have room for the calls that the turn of c causes.
func (r *review) admit(c transport.Conn, before *namespace.Set) bool {
	r.mu.Lock()
	s, suspended := r.suspended[c.ID()]
	r.mu.Unlock()

	if !suspended {
		return r.edge.pacer.admitRejoin(conn{c}, before)
	}
	_, ok := r.edge.pacer.poller.Admit(s.cost)
	return ok
}

// redecideFirst gives c, which is the first outdated connection, its turn.
func (r *review) redecideFirst(c transport.Conn) {
	r.mu.Lock()
	r.outdated[0] = nil
	r.outdated = r.outdated[1:]
	s, suspended := r.suspended[c.ID()]
	delete(r.suspended, c.ID())
	delete(r.listed, c.ID())
	r.mu.Unlock()

	if suspended {
		s.close()
	} else {
		r.one(c, session.Change{Rejoin: true})
	}
}

// Run ends outdated channels and sockets, and reviews all sessions when token keys change,
// until ctx ends. A client whose rules were restored in the meantime notices nothing.
func (r *review) Run(ctx context.Context) error {
	var due <-chan time.Time // nil while no connection is outdated
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.edge.tokens.Revocations():
			r.all(ctx, session.Change{})
			continue
		case <-r.wake:
			if due != nil {
				continue
			}
		case <-due:
		}
		due = r.step()
	}
}
