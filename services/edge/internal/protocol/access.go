package protocol

import (
	"cmp"
	"time"

	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/services/edge/internal/rights"
)

// access is who the client of a channel is, and for how long it may stay: its token, and the decision of its handler.
// The zero value is a channel that has neither, and so has the user of its socket for ever.
//
//   - A user from a handler wins over one from a token. Within each kind, that of the channel wins over that of the
//     socket.
//   - The client is asked for a new token once each time that it begins to need one.
//   - A handler that is owed a [Leave] receives exactly one.
type access struct {
	token       *rights.Token
	unusedToken string    // the token of the join, while the rules use none
	user        string    // that the handler returned for the join
	assigns     []byte    // that the handler has set
	expires     time.Time // of the handler's decision; zero for never

	checksum       uint32      // of the latest token that the client sent for this channel alone
	tokenRequested bool        // the client knows that the token has expired
	owesLeave      bool        // the handler expects a Leave
	leaveReason    LeaveReason // from the phase detached on
}

// userOn returns the user of the channel on a socket; empty if it is unknown.
func (a *access) userOn(socket *identity) string {
	return cmp.Or(a.user, socket.user, a.token.User(), socket.token.User())
}

// trusted returns the token and the user that handlers and other clients can trust. If every client may join, a channel
// continues after its token and the grace time, but without them. All other channels end. A token that had expired at
// graceStart has used up its grace time.
func (a *access) trusted(socket *identity, rules rights.Rules, graceStart time.Time) (token *rights.Token, user string) {
	token = a.token
	if token.Expired(graceStart) && rules.Open() {
		token = nil
	}

	switch named := cmp.Or(a.user, socket.user); {
	case named != "":
		return token, named
	case a.token.User() != "":
		return token, token.User()
	case socket.token.Expired(graceStart):
		return token, ""
	}
	return token, socket.token.User()
}

// checkExpiry returns the reason if the right of the channel has ended. Otherwise it requests a tick for that time.
func (a *access) checkExpiry(s *step, rules rights.Rules) error {
	expires, revoked := a.token.Expires(), a.token.Revoked()
	switch {
	case s.reachedOrWake(a.expires):
		return rights.ErrDecisionExpired
	case !expires.IsZero() && !rules.Open() && s.reachedOrWake(expires.Add(s.Limits.Grace)):
		return grant.ErrExpired
	case !revoked.IsZero() && rules.Namespace.Presence.UsesClaims() && s.reachedOrWake(revoked.Add(s.Limits.Grace)):
		return grant.ErrExpired // The presence list must not keep showing a user whose token may be forged.
	}
	return nil
}

// requestToken reports whether the client must be asked for a new token now, and how much time it has for that.
func (a *access) requestToken(s *step, rules rights.Rules) (grace time.Duration, due bool) {
	needed := rules.UsesClaims() && s.reachedOrWake(a.token.Expires())
	grace = s.Limits.Grace
	if s.mustRenew() {
		needed = true
		grace = max(s.renewBy().Sub(s.Now), 0)
	}

	due = needed && !a.tokenRequested
	a.tokenRequested = needed
	return grace, due
}
