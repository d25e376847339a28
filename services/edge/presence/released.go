package presence

import (
	"github.com/skein-mesh/skein/services/edge/session"
)

// Occupants returns the part of the tracker that sessions report their users and topics to, or
// nil if no backend receives events.
//
// Deprecated: Use the result of [Tracker.Follow], with which a reload can enable events.
func (t *Tracker) Occupants() session.Occupants {
	if t.events().EventsHandler == "" {
		return nil
	}
	return occupants{t}
}
