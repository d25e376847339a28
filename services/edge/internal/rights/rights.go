// Package rights contains all rules for the rights of a client in a topic. The namespace
// decides first, then the client's claims, then the handler of the topic. That handler can reject what the
// claims allow, but it cannot allow what they do not.
//
// It also builds and checks the entry of a channel in the presence list of its topic.
package rights

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/pkg/grant"
)

// Error is a violated rule. The client receives its text as the reason.
type Error string

func (e Error) Error() string { return string(e) }

// The rules of this package.
const (
	ErrPushDenied      Error = "push not allowed"
	ErrNotOwnTopic     Error = "not allowed for this user"
	ErrPrivate         Error = "private channel: a token whose claim topics allows it is required"
	ErrUserChanged     Error = "token of another user"
	ErrDecisionExpired Error = "authorization expired"
	ErrRulesChanged    Error = "rules changed"
)

// ErrLoginWithoutTopics is the [grant.ErrMissing] of a client that has only the claims of a connect handler, without
// the claim topics. They may be meant for something else, such as the end of the session, so they replace no token.
var ErrLoginWithoutTopics = fmt.Errorf("%w: the connect handler has returned no claim topics", grant.ErrMissing)

// Rules decides about one channel.
type Rules struct {
	Namespace *namespace.Namespace
	Name      string // the topic as the client joins it
	Private   bool   // the channel needs a right even in an open namespace
	User      string // from the handler's Connect; empty leaves it to the token
	Volatile  *Volatile
}

// Open reports whether every client may join. A token then restricts nothing, because the
// client could omit it. It only identifies the client.
func (r Rules) Open() bool {
	return r.Namespace.Join == namespace.JoinOpen && !r.Private && !r.Namespace.Bound()
}

// UsesClaims reports whether the channel uses the tokens of clients.
func (r Rules) UsesClaims() bool {
	ns := r.Namespace
	return !r.Open() || ns.CallsHandler() || ns.Sender != "" || ns.Presence.UsesClaims()
}

// MayJoin returns the reason if a client must not join. t is the token in the join, or else
// that of the socket. invalid is the reason why the token in the join was not verified.
func (r Rules) MayJoin(t *Token, invalid error, now time.Time) error {
	listUsesClaims := r.Namespace.Presence.UsesClaims()
	showsUser := listUsesClaims || r.Namespace.Sender != "" || r.Namespace.Push == namespace.PushHandler
	switch {
	case t.Expired(now) && listUsesClaims, errors.Is(invalid, grant.ErrExpired) && showsUser:
		return grant.ErrExpired // other clients or the handler would silently stop seeing the user
	case r.Open():
		return nil
	case invalid != nil && !r.HandlerChecks(invalid):
		return invalid
	case t.Expired(now):
		return grant.ErrExpired
	}
	return r.mayEnter(t)
}

// HandlerChecks reports whether the handler decides about a token that failed with err.
func (r Rules) HandlerChecks(err error) bool {
	return r.Namespace.Join == namespace.JoinHandler && errors.Is(err, grant.ErrUnchecked)
}

// mayEnter checks the claims of t, which may be nil, but not its expiry. Only the first case that matches applies. In a
// bound namespace, parts of the topic must equal claims of the client.
func (r Rules) mayEnter(t *Token) error {
	ns := r.Namespace
	needsToken := ns.Join == namespace.JoinToken || ns.PushOnlyClients
	pushOnly := r.PushOnly(t)

	switch {
	case r.Open():
	case t == nil && needsToken:
		return grant.ErrMissing
	case t != nil && !r.mayRead(t) && !pushOnly:
		return grant.ErrTopic
	case ns.Bound():
		if !ns.MatchClaims(r.Name, func(claim, value string) bool { return r.hasClaim(t, claim, value) }) {
			return ErrNotOwnTopic
		}
	case pushOnly: // the claim push lists the topic, so the claim topics need not
	case ns.Join == namespace.JoinToken && t.isLoginWithoutTopics():
		return ErrLoginWithoutTopics
	case r.Private && ns.Join != namespace.JoinHandler && t.Claim("topics") == nil:
		return ErrPrivate // a public key for all clients is a valid token, too
	}
	return nil
}

// mayRead reports whether the claim topics of t, which is not nil, allows the topic. A missing claim allows all topics,
// except in a namespace that tells readers from writers.
func (r Rules) mayRead(t *Token) bool {
	if r.Namespace.PushOnlyClients && t.Claim("topics") == nil {
		return false
	}
	return t.grant.MayJoin(r.Name)
}

// PushOnly reports whether a client with the token may join only to push and to be listed. Its
// channel receives nothing of the topic. A token without the claim push is rejected instead, because its
// client probably wants to read, and would wait for messages without any error.
func (r Rules) PushOnly(t *Token) bool {
	if !r.Namespace.PushOnlyClients || t == nil || r.Open() {
		return false
	}

	listedForPushes := t.Claim("push") != nil && t.grant.MayPush(r.Name)
	return listedForPushes && !r.mayRead(t)
}

// hasClaim lets sub stand for the user, so that it also works for sockets that a handler has
// identified.
func (r Rules) hasClaim(t *Token, name, value string) bool {
	if name == grant.UserClaim {
		return value != "" && value == cmp.Or(r.User, t.User())
	}
	return value != "" && t.has(name, value)
}

// MayStay returns the reason if the channel must end when its token old is replaced by t: the
// new token does not allow the topic, it belongs to another user than the presence list shows,
// a handler has decided about other claims, or the client gains or loses the right to read.
func (r Rules) MayStay(old, t *Token) error {
	if err := r.mayEnter(t); err != nil {
		return err
	}

	p := &r.Namespace.Presence
	handled := r.Namespace.Join == namespace.JoinHandler
	key, keyIsClaim := strings.CutPrefix(p.Key, namespace.KeyClaims)

	switch {
	case old.User() != t.User() && r.reliesOnTokenUser(),
		keyIsClaim && ID(old.Claim(key)) != ID(t.Claim(key)):
		return ErrUserChanged
	case handled && !r.Volatile.Same(old, t), r.PushOnly(old) != r.PushOnly(t):
		return ErrDecisionExpired
	}
	return nil
}

// reliesOnTokenUser reports whether a presence list or a handler knows the client as the user of its token.
func (r Rules) reliesOnTokenUser() bool {
	p := &r.Namespace.Presence
	if p.UsesClaims() {
		return true
	}

	handlerDecides := r.Namespace.Join == namespace.JoinHandler || p.Key == namespace.KeyHandler
	return r.User == "" && handlerDecides
}

// MayPush returns the reason if the client must not send events to the topic.
func (r Rules) MayPush(t *Token) error {
	if r.Namespace.Push == namespace.PushDeny {
		return ErrPushDenied
	}
	return r.MayWrite(t)
}

// MayWrite returns an error if the token allows only to read the topic.
func (r Rules) MayWrite(t *Token) error {
	if t == nil || r.Open() || t.grant.MayPush(r.Name) {
		return nil
	}
	return grant.ErrTopic
}
