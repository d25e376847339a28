package session

import (
	"cmp"
	"time"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/pkg/phx"
)

// identity contains the identity of the client.
type identity struct {
	// Static after construction.
	user    string // as the handler's Connect returned it; empty leaves it to the grant
	assigns []byte
	trace   []byte // see [Client.Trace]

	// Guarded by the session's lock.
	grant *grant.Grant // of the socket, not of a join; nil for none
	timer *time.Timer  // for the next grant of a channel that expires; nil if none does
}

func newIdentity(c Client) *identity {
	if c.User == "" && c.Grant == nil && c.Assigns == nil && c.Trace == nil {
		return nil
	}
	return &identity{user: c.User, assigns: c.Assigns, trace: c.Trace, grant: c.Grant}
}

// who returns the current identity.
func (s *Session) who() identity {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.identity == nil {
		return identity{}
	}
	return *s.identity
}

// known returns the identity for changes. The caller holds the lock.
func (s *Session) known() *identity {
	if s.identity == nil {
		s.identity = new(identity)
	}
	return s.identity
}

func (s *Session) setGrant(g *grant.Grant) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.known().grant = g
}

// user returns the user from the handler's Connect, or else the user of the grant g, or
// else of the socket's grant. It is empty if there is none.
func (s *Session) user(g *grant.Grant) string {
	id := s.who()
	return cmp.Or(id.user, userOf(g), userOf(id.grant))
}

// user returns the user of the channel; empty if unknown.
func (c *Channel) user() string {
	if c.extra == nil {
		return c.session.user(nil)
	}
	if user := c.extra.user.Load(); user != nil {
		return *user
	}
	return c.session.user(c.extra.grant.Load())
}

func userOf(g *grant.Grant) string {
	if g == nil {
		return ""
	}
	return g.User
}

// connection identifies the client in the fleet.
func (s *Session) connection() channel.Connection {
	return channel.Connection{Edge: s.shared.Edge, Incarnation: s.shared.Incarnation, ID: s.conn.ID()}
}

// connectionID is the connection as the client receives it.
func (s *Session) connectionID() string {
	id := s.connection()
	id.Edge = s.shared.OpaqueEdge
	return id.Text()
}

// eventConnection requests the id with which a backend excludes the client from a publish.
const eventConnection = "skein:connection"

func (c *Channel) replyConnectionID(m phx.Message) {
	response := Payload{Data: phx.WithMember(nil, "connection_id", []byte(phx.Text(c.session.connectionID())))}
	if f, err := c.encodeReply(c.ref, m.Ref, m.Topic, Reply{Payload: response}); err == nil { // never fails for text
		c.send(f)
	}
}

// Excludes reports whether the publisher of b has excluded the socket or the user of c.
func (c *Channel) Excludes(b *channel.Broadcast) bool {
	edge := c.session.shared
	if x := b.Except; x.ID == c.Connection && x.Incarnation == edge.Incarnation && (x.Edge == edge.Edge || x.Edge == edge.OpaqueEdge) {
		return true
	}
	return b.ExceptUser != "" && b.ExceptUser == c.user()
}
