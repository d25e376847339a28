package session

import (
	"github.com/skein-mesh/skein/pkg/namespace"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
)

// Backend calls the handlers of namespaces. It calls done exactly once for each call,
// from any goroutine, possibly before the method returns, and soon after the timeout of
// the namespace at the latest. The error is nil, or [channel.ErrUnavailable],
// [channel.ErrTimeout] or [channel.ErrOverloaded] if the client may try again, or
// [channel.ErrCrashed] if the handler failed or its response was invalid. The caller
// waits for each call of a channel before the next one, to keep them in order.
type Backend interface {
	Join(ns *namespace.Namespace, c Caller, params Payload, done func(JoinResponse, error))
	Push(ns *namespace.Namespace, c Caller, event, ref string, p Payload, done func(PushResponse, error))
	// Leave reports the end of a channel. It must not block.
	Leave(ns *namespace.Namespace, c Caller, reason LeaveReason)
}

// The requests and responses of a [Backend].
type (
	Caller       = protocol.Caller       // the channel for which a handler is called
	Payload      = protocol.Payload      // JSON text, or opaque bytes
	Event        = protocol.Event        // a named payload
	Reply        = protocol.Reply        // the reply to a join or a push
	Presence     = protocol.Presence     // the entry of a channel in the presence list of its topic
	JoinResponse = protocol.JoinResponse // the response of a handler to a join
	PushResponse = protocol.PushResponse // the response of a handler to a push
	Broadcast    = protocol.Broadcast    // an event for all subscribers of a topic
	LeaveReason  = protocol.LeaveReason  // the reason for the end of a channel
)

// The reasons for the end of a channel.
const (
	LeftByClient = protocol.LeftByClient
	LeftClosed   = protocol.LeftClosed
	LeftReplaced = protocol.LeftReplaced
	LeftCrashed  = protocol.LeftCrashed
	LeftStopped  = protocol.LeftStopped
	LeftKicked   = protocol.LeftKicked
	LeftExpired  = protocol.LeftExpired
	LeftLost     = protocol.LeftLost
)
