package channel

import "strings"

// Events of the protocol itself. Clients act on them, so they cannot be broadcast; see
// [ValidateEvent].
const (
	EventJoin  = "phx_join"
	EventLeave = "phx_leave"
	EventClose = "phx_close"
	EventError = "phx_error"
	EventReply = "phx_reply"
)

// Events with the presence list of a topic.
const (
	EventPresenceState = "presence_state"
	EventPresenceDiff  = "presence_diff"
	EventPresenceCount = "presence_count"
)

const (
	protocolPrefix = "phx_"
	skeinPrefix    = "skein:"
	replyPrefix    = "chan_reply_" // phoenix.js and its ports take chan_reply_REF for the reply to a push
)

// ServerOwns reports whether clients trust that an event comes from the server. Such an
// event of a client reaches neither other clients nor a handler, which might broadcast it.
// supabase is true for topics in the dialect of Supabase.
func ServerOwns(event string, supabase bool) bool {
	switch event {
	case EventPresenceState, EventPresenceDiff, EventPresenceCount:
		return true
	case "system", "postgres_changes":
		return supabase
	}
	return strings.HasPrefix(event, protocolPrefix) || strings.HasPrefix(event, skeinPrefix) || strings.HasPrefix(event, replyPrefix)
}
