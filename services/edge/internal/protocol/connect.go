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
// A socket outlives the expiry of the token that it connected with, but not its revocation: the key may
// have been stolen. Unless every client may connect, the socket then has the grace time to send a new token.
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

// renewBy returns the time at which the socket closes unless it has a new token; zero for never.
func (s *step) renewBy() time.Time {
	if s.identity == nil || s.Connect == ConnectOpen {
		return time.Time{}
	}

	revoked := s.identity.connectToken.Revoked()
	if revoked.IsZero() {
		return revoked
	}
	return revoked.Add(s.Limits.Grace)
}

// mustRenew reports whether the socket needs a new token to stay open.
func (s *step) mustRenew() bool { return !s.renewBy().IsZero() }

// watchSocket closes a socket whose grace time or login has ended. Otherwise it requests a tick for that time.
func (s *step) watchSocket() {
	if !s.banned && s.reachedOrWake(s.renewBy()) {
		s.ban(grant.ErrExpired.Error())
	}

	if !s.gone() && s.reachedOrWake(s.who().login.Ends()) {
		// The login has ended, and only a new handshake can bring a newer cookie. The client usually has one, so this
		// counts as a move, which keeps its user online.
		Move{}.apply(s)
		s.do(Close{wsframe.CodeRestart, rights.ErrDecisionExpired.Error()})
	}
}

// readmit makes the new token t the socket's connect token, if the current one is revoked or is the token that t
// replaces. It returns the reason if the socket cannot stay open with t.
func (s *step) readmit(replaced, t *rights.Token) error {
	old := s.who().connectToken
	if old == nil {
		return nil
	}
	unaffected := old.Revoked().IsZero() && !old.Equal(replaced)
	if unaffected {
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

	// An unsuitable token does no harm while the old one still allows the connection.
	if !s.mustRenew() {
		return nil
	}
	if errors.Is(err, rights.ErrDecisionExpired) {
		s.reportRenewal(old, t)
	}
	return err
}
