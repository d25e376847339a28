// Package channel contains the types and limits of Phoenix Channels that all services
// share. It imports only the standard library.
package channel

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Bounds of names, in bytes.
const (
	MaxTopicLen = 1024
	MaxEventLen = 255 // one length byte in the V2 binary frame

	// MaxBinaryTopicLen is the maximum for the topic of a binary broadcast, which has one
	// length byte, too.
	MaxBinaryTopicLen = 255
)

// Broadcast is one event for all subscribers of a topic. It is immutable, because all
// subscribers in a process share the same value.
type Broadcast struct {
	Topic   string
	Event   string
	Payload []byte     // JSON text, or opaque bytes if Binary; never re-encoded
	Binary  bool       // clients receive Payload in a binary frame
	Except  Connection // does not receive the broadcast; the zero value excludes no connection
	Trace   []byte     // W3C trace context: 16 bytes trace id, 8 span id, 1 flags; nil if not sampled

	// ExceptUser is a user whose channels do not receive the broadcast; empty for none.
	ExceptUser string
	// SkipHistory is set by the publisher if the history must not store the broadcast.
	SkipHistory bool
	// Durable is set by the publisher if the topic has a history. The publish is then sent
	// again if the connection to the owner breaks, and the owner ignores the repetition.
	Durable bool
	// Latest is set by the publisher if only the latest value counts; see [LatestKey].
	Latest uint64

	// Position in the history of the topic. The owner of the topic sets it.
	Position Position
	// Key makes the owner ignore a durable broadcast if its history has one with the same key.
	// Without it, only the repetitions of this process are recognized.
	Key string
	// Published is the time of the publish, in microseconds since 1970. Only broadcasts from
	// a history have it.
	Published uint64
}

// Connection identifies one client connection in the fleet. The zero value means no
// connection.
type Connection struct {
	Edge string // id of the edge that has the socket
	ID   uint64 // unique within one incarnation of the edge, from 1

	Incarnation uint64 // of the edge; 0 if it is unknown
}

// Text returns the id of the connection for clients and backends, such as
// "edge-1/mjd1q2k8/42".
func (c Connection) Text() string {
	numbers := make([]byte, 0, 40) // stays on the stack
	numbers = strconv.AppendUint(append(numbers, '/'), c.Incarnation, base)
	numbers = strconv.AppendUint(append(numbers, '/'), c.ID, 10)
	return c.Edge + string(numbers)
}

// Errors of [ValidateTopic], [ValidateEvent] and [Broadcast.Validate].
var (
	ErrTopic = errors.New("topic")
	ErrEvent = errors.New("event")
)

// Errors of publishes, subscriptions and handler calls. Clients receive them as the
// reason of an error reply.
var (
	// ErrUnavailable means that no router accepted the request in time, or that the
	// connection to the router broke before the response. The request is not repeated.
	ErrUnavailable = errors.New("unavailable")
	// ErrOverloaded means that the request was rejected, because too many requests are
	// pending.
	ErrOverloaded = errors.New("overloaded")
	// ErrHistoryBytes means that a broadcast does not fit into the history of its topic.
	ErrHistoryBytes = errors.New("message is larger than history.bytes")
	// ErrNoHistory means that the owner of a topic keeps no history of it, because it has other namespaces.
	ErrNoHistory = errors.New("no history")
	// ErrTimeout means that a handler did not respond in time. It may have processed the
	// request.
	ErrTimeout = errors.New("timeout")
	// ErrCrashed means that a handler failed or returned an invalid response.
	ErrCrashed = errors.New("crashed")
)

// Validate reports whether b may be published. It does not check the payload, which is
// checked when it is decoded.
func (b Broadcast) Validate() error {
	if err := ValidateTopic(b.Topic); err != nil {
		return err
	}
	if b.Binary && len(b.Topic) > MaxBinaryTopicLen {
		return fmt.Errorf("%w: must be at most %d bytes for a binary payload, got %d",
			ErrTopic, MaxBinaryTopicLen, len(b.Topic))
	}
	return ValidateEvent(b.Event)
}

// ValidateTopic reports whether a topic may be joined and published to: 1 to
// [MaxTopicLen] bytes of UTF-8, and not "phoenix", which is reserved for the protocol.
func ValidateTopic(topic string) error {
	switch {
	case topic == "" || len(topic) > MaxTopicLen:
		return fmt.Errorf("%w: must be 1 to %d bytes, got %d", ErrTopic, MaxTopicLen, len(topic))
	case topic == "phoenix":
		return fmt.Errorf("%w: %q is reserved for the protocol", ErrTopic, topic)
	case !utf8.ValidString(topic):
		return fmt.Errorf("%w: must be UTF-8", ErrTopic)
	}
	return nil
}

// ValidateEvent reports whether an event may be broadcast: 1 to [MaxEventLen] bytes of
// UTF-8, and without the prefix "phx_", which is reserved for the protocol.
func ValidateEvent(event string) error {
	switch {
	case event == "" || len(event) > MaxEventLen:
		return fmt.Errorf("%w: must be 1 to %d bytes, got %d", ErrEvent, MaxEventLen, len(event))
	case strings.HasPrefix(event, protocolPrefix):
		return fmt.Errorf("%w: %q is reserved for the protocol", ErrEvent, event)
	case !utf8.ValidString(event):
		return fmt.Errorf("%w: must be UTF-8", ErrEvent)
	}
	return nil
}
