package edge

import (
	"net/url"
	"strconv"
	"time"

	"github.com/skein-mesh/skein/services/edge/internal/rights"
)

// moveTransit is the time that a close frame and the next handshake may spend in the network. The client cannot
// measure that part of its absence.
const moveTransit = 10 * time.Second

// takeDeparture returns when another edge has moved a client, if the client says so. It removes the parameter, which
// means nothing to a handler. An unreadable value counts as a long absence.
func takeDeparture(params url.Values) (left time.Time, wasMoved bool) {
	if !params.Has(rights.AwayParam) {
		return time.Time{}, false
	}

	milliseconds, err := strconv.ParseUint(params.Get(rights.AwayParam), 10, 32)
	params.Del(rights.AwayParam)
	if err != nil {
		return time.Time{}, true
	}
	return time.Now().Add(-time.Duration(milliseconds) * time.Millisecond), true
}

// mayHaveMissedDisconnect reports whether a backend may have disconnected a user while the client had no socket. Only
// such clients ask their backend whether they are still logged in, so a rolling restart causes it no requests.
// An edge that has started during the absence cannot know.
func (a *admission) mayHaveMissedDisconnect(user string, left time.Time) bool {
	return left.Before(a.started) || a.disconnects.Recent(user, time.Since(left)+moveTransit)
}
