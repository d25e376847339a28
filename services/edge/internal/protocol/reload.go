package protocol

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/services/edge/internal/rights"
)

// Reload reports that the settings or the keys of tokens have changed. Each channel takes its new
// namespace, or ends if that does not allow it.
//
// Some changes need the parameters of the join, which no channel keeps. Such a channel continues
// with its old namespace and causes [Outdated], until a Reload with Rejoin ends it.
type Reload struct {
	Tokens  map[string]Verified     // the results for [Client.UnusedTokens]
	Revoked func(*grant.Grant) bool // reports whether a token would be rejected now; nil for never
	Occupy  bool                    // report the socket and its channels again, because other events are selected
	Rejoin  bool                    // end the channels that still have an old namespace, so that they join again
}

// maxUnusedToken is the size of the largest token that a channel keeps for later rules.
const maxUnusedToken = 16 << 10

// worthKeeping reports whether a text is small enough, and begins like a JSON Web Token.
func worthKeeping(token string) bool {
	return strings.HasPrefix(token, "eyJ") && len(token) <= maxUnusedToken
}

// keepUnusedToken stores a token that the rules of the channel do not use. A reload can make it necessary.
// The channels of a client share one copy, because a stream sends its token once for all its joins.
func (c *Channel) keepUnusedToken(s *step, token string) {
	if !worthKeeping(token) {
		return
	}

	c.ensureExtra()
	for _, other := range s.channels {
		if other.access().unusedToken == token {
			c.extra.unusedToken = other.extra.unusedToken
			return
		}
	}
	c.extra.unusedToken = strings.Clone(token)
}

// UnusedTokens returns the unverified tokens that the channels need under other namespaces.
func (c *Client) UnusedTokens(names *namespace.Set) (tokens []string) {
	for _, ch := range c.channels {
		token := ch.access().unusedToken
		if token == "" || slices.Contains(tokens, token) {
			continue
		}

		rules := rights.Rules{Namespace: names.Of(ch.Name()), Private: ch.private()}
		if rules.Namespace != nil && rules.UsesClaims() {
			tokens = append(tokens, token)
		}
	}
	return tokens
}

// Unchecked returns the token of a socket that has connected while the edge had no keys; empty for none.
func (c *Client) Unchecked() string { return c.who().unchecked }

// Checked reports that new keys have verified the token of [Client.Unchecked].
type Checked struct{ Grant *grant.Grant }

func (e Checked) apply(s *step) {
	if s.Unchecked() == "" {
		return
	}

	before := s.User()
	t := rights.NewToken(e.Grant)
	s.identity.unchecked = ""
	if s.checkToken(t) == nil {
		s.identity.token = cmp.Or(s.identity.token, t)
	}

	if !s.closed {
		s.identify(nil, before)
	}
}

// HasToken reports whether the socket has a verified token, which may have expired.
func (c *Client) HasToken() bool { return c.who().token.Grant() != nil }

func (e Reload) apply(s *step) {
	if who := s.identity; who != nil {
		if s.Connect != ConnectHandler { // The socket may have received its first token since it connected.
			who.connectToken = cmp.Or(who.connectToken, who.token)
		}
		e.review(s, who.token)
		e.review(s, who.connectToken)

		// While everybody could connect, nobody asked this client for a new token.
		if s.mustRenew() && !s.Now.Before(s.renewBy()) {
			who.restsSince = new(s.Now)
		}
	}
	if e.Occupy && !s.closed {
		s.do(Occupy{nil, s.User()})
	}

	s.eachChannel(func(c *Channel) {
		if c.phase == ended {
			return
		}

		e.review(s, c.access().token)
		ns := s.Namespaces.Of(c.Name())
		if j := c.pendingJoin(); j != nil {
			j.applyReload(s, ns)
			return
		}

		if err := e.applyTo(s, c, ns); err != nil {
			c.expire(s, err)
		}

		c.checkRights(s)
		if e.Occupy && c.flags&occupying != 0 {
			s.do(Occupy{c, s.userOf(c)})
		}
	})

	s.checkSocket()
}

// review records in a token, which may be nil, whether the new keys have revoked or restored it.
func (e Reload) review(s *step, t *rights.Token) {
	if t != nil && e.Revoked != nil {
		t.Review(e.Revoked(t.Grant()), s.Now)
	}
}

// applyReload gives a join its new namespace. If the stages that it has passed would differ, the client
// joins again.
func (j *join) applyReload(s *step, ns *namespace.Namespace) {
	switch {
	case ns != nil && j.sameStages(s, ns):
		j.channel.ns = ns
	case j.revoked == nil:
		j.revoked = rights.ErrRulesChanged
	}
}

// sameStages reports whether the join would pass the same stages under another namespace.
func (j *join) sameStages(s *step, ns *namespace.Namespace) bool {
	change := namespace.EffectsOf(ns, j.channel.ns)
	old := j.channel.rules(s)
	next := old
	next.Namespace = ns
	return !change.Recheck && !change.Rejoin && next.UsesClaims() == old.UsesClaims()
}

// applyTo gives a channel its new namespace, or returns the reason why it ends. If the change needs a new join,
// the channel keeps its old namespace for now; see [Reload].
func (e Reload) applyTo(s *step, c *Channel, ns *namespace.Namespace) error {
	switch {
	case ns == c.ns:
		return nil
	case ns == nil || ns.Dialect != c.ns.Dialect:
		return rights.ErrRulesChanged
	}

	change := namespace.EffectsOf(ns, c.ns)
	rules := c.rules(s)
	rules.Namespace = ns
	token := c.access().token

	// The new rules may need a token that the old ones have ignored, or that could not be verified.
	var invalid error
	recheckLacksToken := token == nil && change.Recheck
	hasNoCurrentToken := !c.rules(s).UsesClaims() || recheckLacksToken
	gainsToken := rules.UsesClaims() && hasNoCurrentToken
	if gainsToken {
		token, invalid = e.tokenFor(c.access(), s.who())
		if err := s.checkToken(token); err != nil {
			return err
		}
	}

	if change.Recheck {
		// An expired token has its grace time, as under the old rules.
		if err := rules.MayJoin(token, invalid, s.Now.Add(-s.Limits.Grace)); err != nil {
			return err
		}
	}

	switch {
	case rules.PushOnly(token) != c.rules(s).PushOnly(c.access().token): // only a join can change the subscription
		return rights.ErrRulesChanged
	case !change.Rejoin:
		c.adoptNamespace(s, ns, token, gainsToken)
		return c.checkUser(s)
	case c.phase == detached: // it finishes its queue under the old rules
	case e.Rejoin:
		return rights.ErrRulesChanged
	default:
		s.do(Outdated{})
	}
	return nil
}

// tokenFor returns the token that a join would have now: the latest one of the channel, which earlier
// rules may have verified, or else that of the socket.
func (e Reload) tokenFor(a *access, socket *identity) (*rights.Token, error) {
	if a.unusedToken == "" {
		return cmp.Or(a.token, socket.token), nil
	}

	result, known := e.Tokens[a.unusedToken]
	switch {
	case !known: // the client has just sent it
		return nil, rights.ErrRulesChanged
	case result.Err != nil:
		return socket.token, result.Err
	}
	return socket.login.Over(result.Grant), nil
}

// adoptNamespace moves the channel to ns, and drops the state that only the old rules needed. token applies only with
// gainsToken.
func (c *Channel) adoptNamespace(s *step, ns *namespace.Namespace, token *rights.Token, gainsToken bool) {
	if gainsToken {
		before := s.userOf(c)
		c.ensureExtra().token = token
		c.extra.unusedToken = ""
		c.extra.tokenRequested = false
		s.identify(c, before)
	}

	was := c.ns
	c.ns = ns
	if c.extra == nil {
		return
	}

	c.extra.owesLeave = ns.CallsHandler() && c.phase != standingIn
	if ns.Join != namespace.JoinHandler {
		c.extra.expires = time.Time{}
	}

	presenceTurnedOff := was.Presence.Enabled() && !ns.Presence.Enabled()
	if presenceTurnedOff && c.watchesList() && !c.options().Watches {
		c.flags &^= watching
		c.extra.entry = nil
		s.do(Unwatch{c, false})
	}
	if c.watchesList() && ns.Presence.MaxListed != was.Presence.MaxListed {
		s.do(Watch{c, nil, ns.Presence.MaxListed}) // the entry stays as it is
	}
}
