package session

import (
	"errors"
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/services/edge/internal/dialect"
	"github.com/skein-mesh/skein/services/edge/internal/live"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
)

// Rules are the settings of the sessions of a mount that can change. They are immutable.
type Rules struct {
	settings protocol.Settings
	supabase bool // a namespace supports Supabase clients
}

// NewRules returns rules for the sessions of s. They have no effect yet: see [Shared.Follow].
func (s *Shared) NewRules(o protocol.MountOptions) (*Rules, error) {
	if err := errors.Join(o.Limits.Validate(), s.validate(o.Namespaces)); err != nil {
		return nil, err
	}

	r := &Rules{settings: protocol.Settings{
		Namespaces: o.Namespaces, Dialects: dialect.All(), Limits: o.Limits, Connect: o.Connect, Start: s.start,
		Tokens: s.Tokens != nil, Presence: s.Presence != nil, Traced: s.Tracer != nil,
		CloseOnError: o.CloseOnError, CloseReasonEvent: o.CloseReasonEvent, Volatile: o.Volatile,
		Claims: steps.ClaimsOf(s.Steps), RefetchDelay: s.RefetchDelay,
	}}
	for _, ns := range o.Namespaces.All() {
		r.supabase = r.supabase || ns.Dialect == namespace.DialectSupabase
	}
	return r, nil
}

// Follow makes the sessions read their rules from a value that can be replaced, in place of those
// from [NewShared]. Call it before the first session, and [Session.Reload] after each replacement.
func (s *Shared) Follow(rules live.Value[Rules]) { s.rules = rules }

// CurrentNamespaces returns the namespaces of new joins.
func (s *Shared) CurrentNamespaces() *namespace.Set { return s.rules().settings.Namespaces }

func (s *Shared) revoked(g *grant.Grant) bool {
	return s.Tokens != nil && g != nil && s.Tokens.Revoked(g)
}

// Change describes what [Session.Reload] does besides applying the rules.
type Change struct {
	// Events reports the socket and its channels to [Occupants] again, because the settings for the backend's events,
	// such as user.online, may now cover other users or topics.
	Events bool
	// Rejoin ends the channels that must join again to follow their new namespace.
	Rejoin bool
}

// Reload applies the current rules and keys to the open channels. A channel that is not allowed any
// more ends, and one with a revoked token needs a new one. Reload reports whether a channel is
// outdated: it must join again to follow its new namespace, and continues with the old one until then.
// Reload can wait for the keys of tokens. It may be called by any goroutine.
func (s *Session) Reload(change Change) (outdated bool) {
	// A channel may have sent a token that its earlier rule did not need, and that nobody has verified.
	s.mu.Lock()
	unused := s.client.UnusedTokens(s.shared.CurrentNamespaces())
	s.mu.Unlock()

	e := protocol.Reload{Revoked: s.shared.revoked, Occupy: change.Events, Rejoin: change.Rejoin}
	if len(unused) > 0 && s.shared.Tokens != nil {
		e.Tokens = map[string]protocol.Verified{}
		for _, token := range unused {
			e.Tokens[token] = s.shared.awaitCheck(token)
		}
	}

	s.run(func() {
		fx := s.step(e)
		for _, effect := range fx {
			if _, ok := effect.(protocol.Outdated); ok {
				outdated = true
			}
		}
	})
	return outdated
}

// CheckToken gives the socket the token of [protocol.Hello.Unchecked] if the current keys verify it. It can
// wait for the keys. It may be called by any goroutine.
func (s *Session) CheckToken() {
	s.mu.Lock()
	token := s.client.Unchecked()
	s.mu.Unlock()
	if token == "" || s.shared.Tokens == nil {
		return
	}

	if result := s.shared.awaitCheck(token); result.Err == nil {
		s.post(protocol.Checked{Grant: result.Grant})
	}
}

func (s *Shared) awaitCheck(token string) protocol.Verified {
	result := make(chan protocol.Verified, 1)
	s.Tokens.Verify(token, func(g *grant.Grant, err error) { result <- protocol.Verified{Grant: g, Err: err} })
	return <-result
}

// verified passes the result of a check on. A reload may have passed the session since the check.
func (s *Session) verified(e protocol.Verified) {
	s.run(func() {
		if s.shared.revoked(e.Grant) {
			e.Grant = e.Grant.ExpiredAt(time.Now())
		}
		s.step(e)
	})
}

// Admission returns [protocol.Hello.Admission], and whether the socket has a verified token.
func (s *Session) Admission() (admission any, token bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.admission, s.client.HasToken()
}
