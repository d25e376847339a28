package session

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/namespace"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/hub"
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
	// so it must not block
	Leave(ns *namespace.Namespace, c Caller, reason LeaveReason)
}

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
type Presence struct {
	Key  string
	Meta []byte // JSON object
}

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

// PushResponse is the response of a handler to a push.
type PushResponse struct {
	Reply      *Reply      // nil for none
	Assigns    []byte      // replaces the channel's, unless nil
	Pushes     []Event     // to this client, before the reply
	Broadcasts []Broadcast // to the topic, before the reply
	Stop       bool        // ends the channel with phx_close, after the reply
	StopReason string      // for the client
	Presence   *Presence   // the new entry in the presence list; nil for no change
	Untrack    bool        // removes the channel from the presence list
	Failed     error       // why a router could not publish a broadcast; the client receives it in place of Reply
}

// Broadcast is an event for all subscribers of the channel's topic, or of another one.
type Broadcast struct {
	Topic         string // empty for the channel's own
	Event         Event
	ExcludeSender bool   // this client does not receive it
	Key           string // idempotency key from the handler; empty for none
}

// LeaveReason is the reason for the end of a channel.
type LeaveReason int

// The reasons.
const (
	LeftByClient LeaveReason = iota // phx_leave
	LeftClosed                      // its socket closed
	LeftReplaced                    // joined again on the same socket
	LeftCrashed                     // a push failed in the handler
	LeftStopped                     // the handler ended it
	LeftKicked                      // a backend ended it
	LeftExpired                     // its token or the decision of its handler expired
	LeftLost                        // no router could serve the topic
)

// encoder creates the frames of one channel.
type encoder struct {
	topic     string   // in the hub and the mesh
	ref       phx.Term // join_ref of the join, or its ref if that was null
	format    hub.Format
	anonymous bool // the join_ref was null
}

// joinRef returns the join_ref as the client sent it. Replies and pushes use ref.
func (e *encoder) joinRef() phx.Term {
	if e.anonymous {
		return phx.Null
	}
	return e.ref
}

// name returns the topic as the client knows it.
func (e *encoder) name() string { return nameOf(e.topic, e.format.Supabase) }

func (e *encoder) version() phx.Version { return e.format.Version }

func (e *encoder) encodeEvents(events []Event) ([]wsframe.Frame, error) {
	var frames []wsframe.Frame
	for _, event := range events {
		payload, err := event.payload()
		if err == nil {
			err = channel.ValidateEvent(event.Name)
		}
		if err != nil {
			return nil, fmt.Errorf("push: %w", err)
		}
		f, err := e.encodeEvent(event.Name, Payload{payload, event.Binary})
		if err != nil {
			return nil, fmt.Errorf("push: %w", err)
		}
		frames = append(frames, f)
	}
	return frames, nil
}

func (e *encoder) encodeEvent(event string, p Payload) (wsframe.Frame, error) {
	if e.format.Supabase {
		return e.version().SupabaseBroadcast(channel.Broadcast{Topic: e.topic, Event: event, Payload: p.Data, Binary: p.Binary})
	}
	return e.version().Push(phx.Push{JoinRef: e.ref, Topic: phx.Text(e.name()), Event: event, Payload: p.Data, Binary: p.Binary})
}

func (e *encoder) encodeReply(joinRef, ref, topic phx.Term, r Reply) (wsframe.Frame, error) {
	payload, err := r.payload()
	if err != nil {
		return wsframe.Frame{}, fmt.Errorf("reply: %w", err)
	}
	if r.Status == "" {
		r.Status = phx.StatusOK
	}
	f, err := e.version().Reply(phx.Reply{
		JoinRef: joinRef, Ref: ref, Topic: topic, Status: r.Status, Response: payload, Binary: r.Binary,
	})
	if err != nil {
		return wsframe.Frame{}, fmt.Errorf("reply: %w", err)
	}
	return f, nil
}

var errNotJSON = errors.New("payload is not JSON")

// isObject reports whether valid JSON text is an object.
func isObject(text []byte) bool { return bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) }

// json returns the payload, or nil if it is binary.
func (p Payload) json() []byte {
	if p.Binary {
		return nil
	}
	return p.Data
}

// payload checks the payload of a handler, because clients receive it unchanged.
func (p Payload) payload() ([]byte, error) {
	switch {
	case p.Binary:
		return p.Data, nil
	case p.Data == nil:
		return []byte("{}"), nil
	case !phx.Valid(p.Data):
		return nil, errNotJSON
	}
	return p.Data, nil
}

// caller describes the channel for its handler.
func (c *Channel) caller() Caller {
	id := c.session.who()
	caller := Caller{
		Connection: c.Connection, Topic: c.name(), Private: c.rules().private, JoinRef: plain(c.joinRef()), User: id.user, Assigns: c.extra.assigns,
	}
	if g := c.validGrant(time.Now()); g != nil {
		caller.User, caller.Claims = cmp.Or(id.user, g.User), g.Claims
	}
	if user := c.extra.user.Load(); user != nil {
		caller.User = *user
	}
	if caller.Assigns == nil {
		caller.Assigns = id.assigns
	}
	return caller
}

// plain returns a ref for handlers: the text of a string, "" for null, and otherwise
// JSON.
func plain(ref phx.Term) string {
	if s, ok := ref.Text(); ok {
		return s
	}
	if ref == phx.Null {
		return ""
	}
	return string(ref)
}
