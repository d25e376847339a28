package session

import (
	"cmp"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/pkg/namespace"
)

// This file contains all rules for the rights of a client in a topic. The namespace
// decides first, then the client's token, then the handler. A handler can reject what
// the token allows, but it cannot allow what the token does not.

// ruleError is a violated rule. The client receives its text as the reason.
type ruleError string

func (e ruleError) Error() string { return string(e) }

const (
	errPushDenied      ruleError = "push not allowed"
	errEventDenied     ruleError = "event not allowed"
	errServerEvent     ruleError = "event reserved for the server"
	errNotOwnTopic     ruleError = "not allowed for this user"
	errPrivate         ruleError = "private channel: a token whose claim topics allows it is required"
	errUserChanged     ruleError = "token of another user"
	errDecisionExpired ruleError = "authorization expired"
)

// rules decides about one channel.
type rules struct {
	ns      *namespace.Namespace
	name    string // the topic as the client joins it
	private bool   // in the dialect of Supabase
}

func rulesOf(ns *namespace.Namespace, topic string) rules {
	name := nameOf(topic, ns.Dialect == namespace.DialectSupabase)
	return rules{ns: ns, name: name, private: len(name) < len(topic)}
}

func (c *Channel) rules() rules { return rulesOf(c.ns, c.topic) }

// open reports whether every client may join. A token then restricts nothing, because the
// client could omit it. It only identifies the client.
func (r rules) open() bool { return r.ns.Join == namespace.JoinOpen && !r.private && !r.ns.Bound() }

// usesClaims reports whether the channel uses the tokens of clients.
func (r rules) usesClaims() bool {
	return !r.open() || r.ns.CallsHandler() || r.ns.Sender != "" || r.ns.Presence.UsesClaims()
}

// mayJoin returns the grant for a join, or the reason for its rejection. join has the
// result of verifying the token in the join's parameters. If there is none, the token
// of the socket is used.
func (r rules) mayJoin(join *joinResult) (*grant.Grant, error) {
	g := cmp.Or(join.verified, join.socket)
	expired := g != nil && g.Expired(join.now)
	switch {
	case r.open() && expired:
		return nil, nil
	case r.open():
		return g, nil
	case join.err != nil && !r.handlerChecks(join.err):
		return nil, join.err
	case expired:
		return nil, grant.ErrExpired
	}
	return g, r.mayRead(join.user, g)
}

// handlerChecks reports whether the handler decides about a token that failed with err.
func (r rules) handlerChecks(err error) bool {
	return r.ns.Join == namespace.JoinHandler && errors.Is(err, grant.ErrUnchecked)
}

// mayRead returns the reason if a client must not be in the topic. user is from the
// handler's Connect, and g may be nil.
func (r rules) mayRead(user string, g *grant.Grant) error {
	switch {
	case r.open():
	case g == nil && r.ns.Join == namespace.JoinToken:
		return grant.ErrMissing
	case g != nil && !g.MayJoin(r.name):
		return grant.ErrTopic
	case r.ns.Bound():
		if !r.ns.MatchClaims(r.name, func(claim, value string) bool { return hasClaim(user, g, claim, value) }) {
			return errNotOwnTopic
		}
	case r.private && r.ns.Join != namespace.JoinHandler && claimOf(g, "topics") == nil:
		return errPrivate // the public key of a Supabase project is a valid token, too
	}
	return nil
}

// hasClaim reports whether a claim is value, or a list with it. sub stands for the user, so
// that it also works for sockets that a handler has identified.
func hasClaim(user string, g *grant.Grant, name, value string) bool {
	if value == "" {
		return false
	}
	if name == "sub" {
		return value == cmp.Or(user, userOf(g))
	}
	claim := claimOf(g, name)
	var list []json.RawMessage
	if json.Unmarshal(claim, &list) != nil {
		return keyText(claim) == value
	}
	return slices.ContainsFunc(list, func(item json.RawMessage) bool { return keyText(item) == value })
}

// claimOf returns a claim as JSON text; nil if g is nil or lacks it.
func claimOf(g *grant.Grant, path string) []byte {
	if g == nil {
		return nil
	}
	return g.Claim(path)
}

func claimsOf(g *grant.Grant) []byte {
	if g == nil {
		return nil
	}
	return g.Claims
}

// mayStay is called when a client replaces the token old by g. It returns the reason if
// the channel must end: the new token does not allow the topic, or it belongs to
// another user than the handler accepted or the presence list shows.
func (r rules) mayStay(user string, old, g *grant.Grant) error {
	if err := r.mayRead(user, g); err != nil {
		return err
	}
	p, handled := &r.ns.Presence, r.ns.Join == namespace.JoinHandler
	switch {
	case userOf(old) != userOf(g) && (handled && user == "" || p.UsesClaims() || p.Key == namespace.KeyHandler && user == ""),
		presenceKey(p, nil, old) != presenceKey(p, nil, g):
		return errUserChanged
	case r.private && handled && !sameRights(old, g):
		return errDecisionExpired
	}
	return nil
}

// mayPush returns the reason if the client must not send events to the topic, or nil.
// The same rule applies to the presence events of Supabase clients, because other
// clients receive them, too.
func (r rules) mayPush(g *grant.Grant) error {
	if r.ns.Push == namespace.PushDeny {
		return errPushDenied
	}
	return r.mayWrite(g)
}

// mayWrite returns an error if the token allows only to read the topic.
func (r rules) mayWrite(g *grant.Grant) error {
	if g == nil || r.open() || g.MayPush(r.name) {
		return nil
	}
	return grant.ErrTopic
}

// validGrant returns the grant that a handler can trust; nil for none. If every client
// may join, a channel continues after its token has expired. All other channels end
// with their token.
func (c *Channel) validGrant(now time.Time) *grant.Grant {
	g := c.extra.grant.Load()
	if g != nil && c.rules().open() && g.Expired(now) {
		return nil
	}
	return g
}
