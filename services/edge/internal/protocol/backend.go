package protocol

import (
	"errors"
	"time"

	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/services/edge/internal/rights"
)

// Caller is the channel for which a handler is called.
type Caller struct {
	Connection uint64 // id of the socket in this edge
	Topic      string
	JoinRef    string
	User       string
	Claims     []byte // of the token as JSON text; nil for none
	Assigns    []byte // of the channel as JSON text, or of the socket if the channel has none
	Trace      []byte // context of the trace that the call belongs to; nil for none
	Private    bool   // a private channel of a Supabase client; Topic is its name
	Key        string // that the client attached to a push; empty for none
	ScopedKey  string // the same for histories, in which the keys of different users never match
}

// Payload is JSON text, or opaque bytes.
type Payload struct {
	Data   []byte
	Binary bool
}

// Event is a named payload.
type Event struct {
	Name string
	Payload
}

// Reply is the reply to a join or a push.
type Reply struct {
	Status string // ok, error or another status from the handler
	Payload
}

// Presence is the entry of a channel in the presence list of its topic.
type Presence = rights.Presence

// JoinResponse is the response of a handler to a join.
type JoinResponse struct {
	Refused  bool // Reply.Status is then error
	Reply    Reply
	Assigns  []byte    // replaces the channel's, unless nil
	Pushes   []Event   // to this client, after the reply
	Presence *Presence // nil if the handler returned none
	User     string    // of the channel; empty for that of the socket or the token
	Expires  time.Time // the channel ends then, and the client joins again; zero for never
}

// PushResponse is the response of a handler to a push. The router has published its broadcasts, and the hub has
// delivered them.
type PushResponse struct {
	Reply      *Reply    // nil for none
	Assigns    []byte    // replaces the channel's, unless nil
	Pushes     []Event   // to this client, before the reply
	Stop       bool      // ends the channel with phx_close, after the reply
	StopReason string    // for the client
	Presence   *Presence // the new entry in the presence list; nil for no change
	Untrack    bool      // removes the channel from the presence list
	Failed     error     // why a router could not publish a broadcast; the client receives it in place of Reply
}

// LeaveReason is the reason for the end of a channel.
type LeaveReason uint8

// The reasons.
const (
	LeftByClient LeaveReason = iota // phx_leave
	LeftClosed                      // its socket closed
	LeftReplaced                    // joined again on the same socket
	LeftCrashed                     // a push failed in the handler
	LeftStopped                     // the handler ended it
	LeftKicked                      // a backend ended it, or the token of its socket ended
	LeftExpired                     // its token or the decision of its handler expired
	LeftLost                        // no router could serve the topic
)

var errNotJSON = errors.New("payload is not JSON")

// json returns the payload, or nil if it is binary.
func (p Payload) json() []byte {
	if p.Binary {
		return nil
	}
	return p.Data
}

// checked validates the payload of a handler, because clients receive it unchanged.
func (p Payload) checked() (Payload, error) {
	switch {
	case p.Binary:
	case p.Data == nil:
		p.Data = []byte("{}")
	case !phx.WellFormed(p.Data):
		return p, errNotJSON
	}
	return p, nil
}
