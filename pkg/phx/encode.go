package phx

import (
	"errors"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/wsframe"
)

// The kinds of binary frames that a server sends; a push has [pushKind].
const (
	replyKind     = 1
	broadcastKind = 2
)

// Statuses of a reply. Handlers may use others.
const (
	StatusOK    = "ok"
	StatusError = "error"
)

// ErrHeader means that a field does not fit into the header of a binary frame: it is
// longer than 255 bytes, or a ref that is an array or object.
var ErrHeader = errors.New("phx: field does not fit into the header of a binary frame")

// ErrBinary means that clients of this version cannot receive a binary payload.
var ErrBinary = errors.New("phx: no binary frame of that kind in this version")

const maxHeaderField = 255 // its length is one byte

const empty = "{}"

// OK returns a reply with status ok and an empty response.
func (v Version) OK(joinRef, ref, topic Term) wsframe.Frame {
	return textReply(v, address{joinRef, ref, topic}, StatusOK, empty)
}

// Refusal returns a reply with status error and the response {"reason": reason}.
func (v Version) Refusal(joinRef, ref, topic Term, reason string) wsframe.Frame {
	return textReply(v, address{joinRef, ref, topic}, StatusError, because(reason))
}

// Reply is the reply to a message from a client.
type Reply struct {
	JoinRef  Term // of the channel's join, even if the message has another one
	Ref      Term // of the message
	Topic    Term
	Status   string
	Response []byte // JSON text, or opaque bytes if Binary
	Binary   bool
}

// Reply encodes r. It fails with [ErrHeader] or [ErrBinary].
func (v Version) Reply(r Reply) (wsframe.Frame, error) {
	r.Response, r.Binary = v.asJSON(r.Response, r.Binary)
	if !r.Binary {
		return textReply(v, address{r.JoinRef, r.Ref, r.Topic}, r.Status, r.Response), nil
	}
	if v != V2 {
		return wsframe.Frame{}, ErrBinary
	}

	joinRef, joinRefFits := r.JoinRef.header()
	ref, refFits := r.Ref.header()
	topic, topicFits := r.Topic.header()
	if !joinRefFits || !refFits || !topicFits {
		return wsframe.Frame{}, ErrHeader
	}
	return binaryFrame(replyKind, r.Response, joinRef, ref, topic, r.Status)
}

// Push is an event for one subscriber. It has no ref, because a ref identifies a message
// from the client.
type Push struct {
	JoinRef Term
	Topic   Term
	Event   string
	Payload []byte // JSON text, or opaque bytes if Binary
	Binary  bool
}

// Push encodes p. It fails with [ErrHeader] or [ErrBinary].
func (v Version) Push(p Push) (wsframe.Frame, error) {
	p.Payload, p.Binary = v.asJSON(p.Payload, p.Binary)
	if !p.Binary {
		return textEvent(v, address{p.JoinRef, Null, p.Topic}, p.Event, p.Payload), nil
	}

	joinRef, joinRefFits := p.JoinRef.header()
	topic, topicFits := p.Topic.header()
	switch {
	case v == V1:
		return wsframe.Frame{}, ErrBinary
	case !joinRefFits || !topicFits:
		return wsframe.Frame{}, ErrHeader
	case v == Supabase:
		return userBroadcast(topic, p.Event, opaqueEncoding, nil, p.Payload)
	}
	return binaryFrame(pushKind, p.Payload, joinRef, topic, p.Event)
}

// Broadcast encodes b, which must be valid. All subscribers receive the same frame. It
// fails with [ErrBinary].
func (v Version) Broadcast(b channel.Broadcast) (wsframe.Frame, error) {
	b.Payload, b.Binary = v.asJSON(b.Payload, b.Binary)
	switch {
	case !b.Binary:
		return textEvent(v, address{Null, Null, Text(b.Topic)}, b.Event, b.Payload), nil
	case v == V1:
		return wsframe.Frame{}, ErrBinary
	case v == Supabase:
		return userBroadcast(b.Topic, b.Event, opaqueEncoding, nil, b.Payload)
	}
	return binaryFrame(broadcastKind, b.Payload, b.Topic, b.Event)
}

// BroadcastAt is Broadcast for clients that resume: the ref of the frame is the position of
// b. Binary frames have no ref, and changes of presences have no position.
func (v Version) BroadcastAt(b channel.Broadcast) (wsframe.Frame, error) {
	b.Payload, b.Binary = v.asJSON(b.Payload, b.Binary)
	if b.Binary || b.Position == (channel.Position{}) {
		return v.Broadcast(b)
	}
	return textEvent(v, address{Null, Text(b.Position.String()), Text(b.Topic)}, b.Event, b.Payload), nil
}

// Close returns the event that reports the regular end of a channel. It contains the
// join_ref twice: as join_ref and as ref. The payload contains the reason, unless it is
// empty.
func (v Version) Close(joinRef, topic Term, reason string) wsframe.Frame {
	if reason != "" {
		return textEvent(v, address{joinRef, joinRef, topic}, channel.EventClose, because(reason))
	}
	return textEvent(v, address{joinRef, joinRef, topic}, channel.EventClose, empty)
}

// Error returns the event that reports a crashed channel, so that the client joins again.
// It contains the join_ref twice: as join_ref and as ref.
func (v Version) Error(joinRef, topic Term, reason string) wsframe.Frame {
	return textEvent(v, address{joinRef, joinRef, topic}, channel.EventError, because(reason))
}

// because returns a payload with a reason.
func because(reason string) []byte {
	b := make([]byte, 0, len(`{"reason":""}`)+len(reason))
	return append(appendQuoted(append(b, `{"reason":`...), reason), '}')
}

// address contains the fields of a text frame, except event and payload.
type address struct{ joinRef, ref, topic Term }

func (a address) len(v Version) int {
	n := len(a.ref) + len(a.topic)
	if v == V1 {
		return n + len(`{"topic":,"event":,"payload":,"ref":}`)
	}
	return n + len(a.joinRef) + len(`[,,,,]`)
}

// open appends the frame up to the payload.
func (a address) open(v Version, f []byte, event string) []byte {
	if v == V1 {
		f = append(append(f, `{"topic":`...), a.topic...)
		f = appendQuoted(append(f, `,"event":`...), event)
		return append(f, `,"payload":`...)
	}

	f = append(append(f, '['), a.joinRef...)
	f = append(append(f, ','), a.ref...)
	f = append(append(f, ','), a.topic...)
	return append(appendQuoted(append(f, ','), event), ',')
}

// end appends the part after the payload.
func (a address) end(v Version, f []byte) []byte {
	if v == V1 {
		return append(append(append(f, `,"ref":`...), a.ref...), '}')
	}
	return append(f, ']')
}

func textReply[P ~string | ~[]byte](v Version, a address, status string, response P) wsframe.Frame {
	if v == Stream {
		payload := appendQuoted(append(append([]byte(`{"response":`), response...), `,"status":`...), status)
		return streamEvent(a, channel.EventReply, append(payload, '}'))
	}

	const fixed = len(`"phx_reply"{"response":,"status":""}`)
	return wsframe.Build(wsframe.Text, a.len(v)+fixed+len(response)+len(status), func(f []byte) []byte {
		f = append(a.open(v, f, channel.EventReply), `{"response":`...)
		f = append(f, response...)
		f = appendQuoted(append(f, `,"status":`...), status)
		return a.end(v, append(f, '}'))
	})
}

func textEvent[P ~string | ~[]byte](v Version, a address, event string, payload P) wsframe.Frame {
	if v == Stream {
		return streamEvent(a, event, payload)
	}
	return wsframe.Build(wsframe.Text, a.len(v)+len(`""`)+len(event)+len(payload), func(f []byte) []byte {
		return a.end(v, append(a.open(v, f, event), payload...))
	})
}

// binaryFrame encodes the kind, the length of each field in one byte, the fields and the
// payload.
func binaryFrame(kind byte, payload []byte, fields ...string) (wsframe.Frame, error) {
	size := 1 + len(payload)
	for _, f := range fields {
		if len(f) > maxHeaderField {
			return wsframe.Frame{}, ErrHeader
		}
		size += 1 + len(f)
	}

	return wsframe.Build(wsframe.Binary, size, func(b []byte) []byte {
		b = append(b, kind)
		for _, f := range fields {
			b = append(b, byte(len(f))) //nolint:gosec // at most maxHeaderField
		}
		for _, f := range fields {
			b = append(b, f...)
		}
		return append(b, payload...)
	}), nil
}
