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

type (
	// Caller is the channel for which a handler is called.
	Caller = protocol.Caller
	// Payload is JSON text, or opaque bytes.
	Payload = protocol.Payload
	// Event is a named payload.
	Event = protocol.Event
	// Reply is the reply to a join or a push.
	Reply = protocol.Reply
	// Presence is the entry of a channel in the presence list of its topic.
	Presence = protocol.Presence
	// JoinResponse is the response of a handler to a join.
	JoinResponse = protocol.JoinResponse
	// PushResponse is the response of a handler to a push.
	PushResponse = protocol.PushResponse
	// Broadcast is an event for all subscribers of a topic.
	Broadcast = protocol.Broadcast
	// LeaveReason is the reason for the end of a channel.
	LeaveReason = protocol.LeaveReason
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
