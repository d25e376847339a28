package protocol

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/services/edge/internal/rights"
)

// eventTokenExpired requests a new token, with the payload {"grace_ms": N}.
const eventTokenExpired = "skein:token_expired" //nolint:gosec // a name

// sharedToken returns the copy of t that a channel has from a text with this checksum, or else t. A client that sends
// one token with many joins thus needs its memory once.
func (c *Client) sharedToken(t *rights.Token, checksum uint32) *rights.Token {
	if t == nil {
		return nil
	}

	for _, other := range c.channels {
		known := other.access().token
		sameChecksum := known != nil && other.extra.checksum == checksum
		if sameChecksum && known.Equal(t) && known.Revoked().IsZero() {
			return known
		}
	}
	return t
}

// checkRights asks for a new token when that of the channel or that of the socket expires or is revoked. It
// ends a channel whose right has ended.
func (c *Channel) checkRights(s *step) {
	// Even a plain channel must remember that it has requested a token for the socket.
	if c.extra == nil && c.phase.receives() && s.mustRenew() {
		c.ensureExtra()
	}

	handlesMessages := c.phase.receives() || c.phase == detached
	if c.extra == nil || !handlesMessages {
		return
	}

	rules := c.rules(s)
	if c.phase.receives() {
		grace, due := c.extra.requestToken(s, rules)
		if due {
			s.send(c.Notice(eventTokenExpired, fmt.Appendf(nil, `{"grace_ms":%d}`, grace.Milliseconds())))
		}
	}
	if err := c.extra.checkExpiry(s, rules); err != nil {
		c.expire(s, err)
	}
}

// checksum recognizes a repeated token. It need not be secure: a client that wants to keep
// its old token can simply send no new one.
func checksum(token string) uint32 { return crc32.ChecksumIEEE([]byte(token)) }

// renewal is a push with a new token. Tokens are never broadcast.
type renewal struct {
	*Push
	channelOnly bool // it is a [ReplacesToken]
}

// startRenewal handles a push with a new token. While the token is verified, the later messages of the channel wait,
// so that the new rights apply to them. An empty token is an error in a [RenewsToken]. In a [ReplacesToken], it is a
// sign-out, and gets no reply.
func startRenewal(s *step, p *Push, r PushRequest) {
	c := p.channel
	n := &renewal{p, r.Kind == ReplacesToken}
	s.changeReach()

	rules := c.rules(s)
	renewsSocket := s.restsOnToken() && r.Token != ""
	used := rules.UsesClaims() || renewsSocket
	if !rules.UsesClaims() {
		c.keepUnusedToken(s, r.Token)
	}

	repeated := false
	if n.channelOnly {
		sum := checksum(r.Token)
		repeated = c.extra.checksum == sum
		c.extra.checksum = sum
		p.quiet = r.Token == ""
	}

	ignoredWithoutKeys := !n.channelOnly && !s.Tokens
	switch {
	case repeated || !used || ignoredWithoutKeys:
		p.reply(s, p.ok(), nil)
	case r.Token == "" && !n.channelOnly:
		n.handleVerified(s, nil, grant.ErrMissing)
	case r.Token == "":
		if rules.Private || rules.Open() { // a sign-out leaves the other public channels alone
			n.handleVerified(s, nil, nil)
		}
	case !s.Tokens:
		n.handleVerified(s, nil, grant.ErrUnchecked)
	default:
		c.ensureWork().renewal = n
		s.pending++
		s.do(Verify{c, r.Token})
	}
}

// renewEarly lets the first new token in the queue pass the pushes before it. These wait for the slow call of p, which
// can outlast the grace time of the old token.
func (p *Push) renewEarly(s *step) {
	c := p.channel
	w := c.work
	for i, m := range w.queue {
		if w.renewal != nil || !isPush(m) {
			return
		}

		event := eventOf(m.Message)
		hasToken := s.dialect(c.ns).Push(c.ns, c.options(), event, m.Message).Token != ""
		if hasToken && !c.hasOtherRef(m) {
			// The message moves to the front of the queue, and the others keep their order.
			copy(w.queue[1:], w.queue[:i])
			w.queue[0] = m
			startPush(s, c, event, s.dequeue(c))
			return
		}
	}
}

func (e Verified) apply(s *step) {
	c := e.Channel
	if j := c.pendingJoin(); j != nil {
		j.handleVerified(s, e)
		s.advance(c)
		return
	}

	n := c.work.renewal
	t := s.who().login.Over(e.Grant)
	err := e.Err
	if err == nil && t.Expired(s.Now) {
		t, err = nil, grant.ErrExpired
	}

	c.work.renewal = nil
	s.pending--
	n.handleVerified(s, t, err)
	s.advanceAll() // the token can end other channels
}

// handleVerified applies the result of verifying the token, and replies. t and err are both nil after a sign-out.
func (n *renewal) handleVerified(s *step, t *rights.Token, err error) {
	switch {
	case n.channelOnly:
		n.replaceInChannel(s, t, err)
		err = nil
	case err == nil:
		err = n.replaceEverywhere(s, t)
	}

	switch {
	case err != nil:
		n.refuse(s, notRefreshed, err)
	case n.channel.phase.receives():
		n.reply(s, n.ok(), nil)
	}
}

// replaceEverywhere replaces the token of the channel, also in the socket and in other channels that have this
// token. Channels that the new one does not allow end.
func (n *renewal) replaceEverywhere(s *step, t *rights.Token) error {
	socket := s.who().token
	replaced := cmp.Or(n.channel.access().token, socket)
	userChanged := replaced.User() != "" && replaced.User() != t.User()
	if userChanged || s.checkToken(t) != nil {
		return rights.ErrUserChanged
	}
	if err := s.readmit(replaced, t); err != nil {
		s.ban(Reason(err))
		return err
	}

	s.do(refreshed)
	if socket.Equal(replaced) {
		before := s.User()
		s.ensureIdentity().token = t
		s.identify(nil, before)
	}

	for _, c := range s.channels {
		hasReplacedToken := c.extra != nil && c.phase != ended && cmp.Or(c.extra.token, socket).Equal(replaced)
		if !hasReplacedToken {
			c.checkRights(s) // The socket may no longer need a token.
			continue
		}

		if j := c.pendingJoin(); j != nil {
			j.renew(s, t)
		} else if err := c.setToken(s, t); err != nil {
			c.expire(s, err)
		}
	}
	return nil
}

// renew applies a new token to a join. A join that has not been authorized yet takes its own, or
// the latest one of the socket.
func (j *join) renew(s *step, t *rights.Token) {
	if j.stage > verifying && (j.stage != delaying || j.keeps) {
		j.revoked = cmp.Or(j.revoked, j.channel.setToken(s, t))
	}
}

// setToken replaces the token of the channel, or returns the reason why the channel must end.
func (c *Channel) setToken(s *step, t *rights.Token) error {
	err := c.rules(s).MayStay(c.extra.token, t)
	claimsCompared := err == nil || errors.Is(err, rights.ErrDecisionExpired)
	if c.ns.Join == namespace.JoinHandler && claimsCompared {
		s.reportRenewal(c.extra.token, t)
	}
	if err != nil {
		return err
	}

	// The remaining checks read the token from the channel. A failure restores the old one, so that the handler's
	// Leave names the user who had joined.
	before := s.userOf(c)
	old := c.extra.token
	c.extra.token = t
	unexpectedUser := s.userOf(c) != before && c.checkUser(s) != nil
	if s.checkToken(t) != nil || unexpectedUser {
		c.extra.token = old
		return rights.ErrUserChanged
	}
	if err := c.renewEntry(s, c.rules(s).Listed(old, before)); err != nil {
		c.extra.token = old
		return err
	}

	c.extra.tokenRequested = false
	s.identify(c, before)
	c.checkRights(s)
	return nil
}

// reportRenewal tells operators how t differs from a token about which a handler has decided.
func (s *step) reportRenewal(old, t *rights.Token) {
	if old.Grant() != nil && t.Grant() != nil && !old.Equal(t) {
		s.do(Renewed{crc32.ChecksumIEEE(t.Claims()), s.Volatile.Changed(old, t)})
	}
}

// replaceInChannel handles [ReplacesToken]. Supabase clients, which send it, ignore the reply, so a token without the
// right ends the channel.
func (n *renewal) replaceInChannel(s *step, t *rights.Token, err error) {
	if t != nil {
		// These clients renew each channel by itself, so a token that does not suit the socket leaves it alone.
		_ = s.readmit(nil, t)
	}

	c := n.channel
	rules := c.rules(s)
	if !rules.UsesClaims() {
		return
	}

	acceptable := err == nil || rules.Open() || rules.HandlerChecks(err)
	if acceptable {
		err = c.setToken(s, cmp.Or(t, s.who().login.Token()))
	}

	switch {
	case err == nil:
		s.do(refreshed)
	case nextJoinMaySucceed(err):
		c.expire(s, err)
	default:
		c.reportEnding(s, LeftExpired, Reason(err))
		last := s.dialect(c.ns).Revoked(c, Reason(err))
		last = append(last, c.closeFrame(""))
		endedNow := c.end(s, LeftExpired, last...)
		if endedNow {
			s.do(expired)
		}
	}
}

// nextJoinMaySucceed reports whether a token that a channel has rejected with err could still open a new channel.
func nextJoinMaySucceed(err error) bool {
	return errors.Is(err, rights.ErrUserChanged) ||
		errors.Is(err, rights.ErrDecisionExpired) ||
		Reason(err) == grant.ErrUnavailable.Error()
}
