package protocol

import (
	"errors"
	"time"

	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/rights"
)

// Connect is the condition under which a mount accepts a socket.
//
// Unless every client may connect, a socket rests on the token that it connected with. Once that has expired or is
// revoked, the client has the grace time to send a new one.
type Connect uint8

// The conditions.
const (
	ConnectOpen    Connect = iota // Every client may connect.
	ConnectToken                  // A valid token is required.
	ConnectHandler                // A handler decides, and trusts the claims of a valid token.
)

// ConnectResponse is the response of the connect handler.
type ConnectResponse struct {
	User    string // empty: the user of the claims, or else of the token
	Assigns []byte // JSON object, or nil
	Refused bool
	Status  int    // HTTP status of a rejection; values that are not errors become 403
	Reason  string // body of a rejection
	Claims  []byte // JSON object, or nil
}

// restsOnToken reports whether the socket may stay open only while it has a valid token.
func (s *step) restsOnToken() bool { return s.Connect != ConnectOpen && s.who().connectToken != nil }

// connectTokenEnds returns the expiry or the revocation of the token on which the socket rests; zero for never.
func (s *step) connectTokenEnds() time.Time {
	if !s.restsOnToken() {
		return time.Time{}
	}
	return s.identity.connectToken.Expires()
}

// mustRenew reports whether the socket needs a new token to stay open.
func (s *step) mustRenew() bool { return s.restsOnToken() && s.identity.connectToken.Expired(s.Now) }

// renewBy returns the time at which a socket that must renew its token closes.
func (s *step) renewBy() time.Time {
	from := s.connectTokenEnds()
	if since := s.who().restsSince; since != nil && since.After(from) {
		from = *since
	}
	return from.Add(s.Limits.Grace)
}

// checkSocket closes a socket whose grace time or login has ended. Otherwise it requests a tick for that time.
func (s *step) checkSocket() {
	tokenEnded := s.reachedOrWake(s.connectTokenEnds()) // At that tick, the channels ask for a new token.
	if tokenEnded && !s.banned && s.reachedOrWake(s.renewBy()) {
		s.ban(grant.ErrExpired.Error())
	}

	if !s.gone() && s.reachedOrWake(s.who().login.Ends()) {
		// The login has ended, and only a new handshake can bring a newer cookie. The client usually has one, so this
		// counts as a move, which keeps its user online.
		Move{}.apply(s)
		s.do(Close{wsframe.CodeRestart, rights.ErrDecisionExpired.Error()})
	}
}

// readmit makes the new token t the socket's connect token, if t replaces the current one or lasts longer, whichever
// channel has received it. It returns the reason if the socket cannot stay open with t.
func (s *step) readmit(replaced, t *rights.Token) error {
	old := s.who().connectToken
	if old == nil {
		return nil
	}
	lastsLonger := !old.Expires().IsZero() && !t.Expired(old.Expires())
	if !lastsLonger && !old.Equal(replaced) {
		return nil
	}

	var err error
	switch {
	case old.User() != "" && old.User() != t.User():
		err = rights.ErrUserChanged
	case s.Connect == ConnectHandler && !s.Volatile.Same(old, t):
		err = rights.ErrDecisionExpired // The user and the assigns from the handler rest on the old claims.
	default:
		s.identity.connectToken = t
	}

	// An unsuitable token does no harm while the old one still allows the connection. One that replaces only the token
	// of its channel leaves the socket its grace time.
	if !s.mustRenew() || !old.Equal(replaced) {
		return nil
	}
	if errors.Is(err, rights.ErrDecisionExpired) {
		s.reportRenewal(old, t)
	}
	return err
}
