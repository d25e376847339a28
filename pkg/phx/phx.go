// Package phx implements the serializers of Phoenix. It decodes the frames of clients to
// a [Message], and encodes the frames that clients receive.
//
// A text frame of [V2] is [join_ref, ref, topic, event, payload]. A text frame of [V1] is
// an object with these keys. The decoder validates text in a single pass, as strictly as
// Phoenix (RFC 8259; lone surrogates and numbers beyond float64 are rejected). Payloads
// are neither copied nor encoded again. Topic, event and refs may be any JSON term, see
// [Term].
//
// Only the decoder and [Valid] are that strict. The functions that read parts of JSON, such as
// [Each] and [Term.Text], also receive claims, payloads of backends and stored messages. They
// accept the same text as encoding/json, and return the same values.
//
// A binary frame from a client contains 0, four lengths of one byte (join_ref, ref,
// topic, event), these four strings, and the payload. V1 has no binary frames.
//
// [ParseVersion] and [BearerToken] read the parts of a handshake that Phoenix defines.
package phx

import (
	"errors"
	"fmt"
	"unicode/utf8"
)

// Version is the version of a serializer. Its methods decode messages from clients and
// encode messages to them.
type Version uint8

// The versions.
const (
	V2       Version = iota // 2.0.0
	V1                      // 1.0.0: objects in place of lists, and no binary frames
	Supabase                // 2.0.0 with the binary frames of Supabase's realtime-js, see [Message.UserEvent]

	Versions // number of versions
)

// Limits that Phoenix does not have. Messages that exceed them are malformed.
const (
	MaxDepth  = 512  // of nested arrays and objects, the message itself not counted
	MaxRefLen = 1024 // bytes of a join_ref or ref, which stay in memory as long as the channel
)

// MaxBackendDepth is the limit of nested arrays and objects for [WellFormed]. encoding/json
// has the same limit.
const MaxBackendDepth = 10_000

// ErrMalformed means that data is not a message of the protocol. The connection cannot
// continue; Phoenix closes it with 1011.
var ErrMalformed = errors.New("phx: malformed message")

// Message is a message from a client.
type Message struct {
	JoinRef Term
	Ref     Term
	Topic   Term
	Event   Term
	Payload []byte // JSON text, or opaque bytes if Binary; a part of the decoded data
	Binary  bool   // Payload is opaque
	Object  bool   // Payload is a JSON object
	Persist Persist

	// UserEvent is the event of a broadcast with an opaque payload from a [Supabase]
	// client. Event is always "broadcast" in this case. UserEvent is empty in all other
	// messages. A binary broadcast with a JSON payload is decoded to the same message
	// {"type","event","payload"} as a text frame.
	UserEvent Term
}

// Decode decodes the payload of a text or binary frame.
func (v Version) Decode(data []byte, binary bool) (Message, error) {
	switch {
	case !binary:
		return v.decodeText(data)
	case v == V1:
		return Message{}, fmt.Errorf("%w: binary frame", ErrMalformed)
	case v == Supabase && len(data) > 0 && data[0] == userPushKind:
		return decodeUserPush(data)
	default:
		return decodeBinary(data)
	}
}

// decodeText decodes a list or, for [V1], an object. It ignores the elements after the
// fifth.
func (v Version) decodeText(data []byte) (Message, error) {
	s := scanner{data: data}
	read := s.list
	if v == V1 {
		read = s.object
	}
	head, payload, ok := read()
	if !ok {
		return Message{}, fmt.Errorf("%w: byte %d", ErrMalformed, s.pos)
	}

	m, err := newMessage(head)
	m.Payload, m.Object = payload, payload[0] == '{'
	return m, err
}

// pushKind is the first byte of the only binary frame that Phoenix clients may send.
const pushKind = 0

func decodeBinary(data []byte) (Message, error) {
	const headerSize = 5 // one byte for the kind, and four lengths
	if len(data) < headerSize || data[0] != pushKind {
		return Message{}, fmt.Errorf("%w: not a binary push", ErrMalformed)
	}

	var head [4]token
	rest, err := cutTokens(head[:], data[1:headerSize], data[headerSize:])
	if err != nil {
		return Message{}, err
	}

	m, err := newMessage(head)
	m.Payload, m.Binary = rest, true
	return m, err
}

// cutTokens reads strings of the given lengths from the start of data, and returns the
// remaining data.
func cutTokens(tokens []token, lengths, data []byte) ([]byte, error) {
	for i := range tokens {
		n := int(lengths[i])
		if n > len(data) {
			return nil, fmt.Errorf("%w: truncated binary frame", ErrMalformed)
		}
		tokens[i] = token{raw: data[:n], form: plain}
		data = data[n:]
		if !utf8.Valid(tokens[i].raw) {
			return nil, fmt.Errorf("%w: not UTF-8", ErrMalformed)
		}
	}
	return data, nil
}

// newMessage creates the terms of a message as parts of one string. This takes one
// allocation, and does not keep the frame in memory.
func newMessage(head [4]token) (Message, error) {
	if len(head[0].raw) > MaxRefLen || len(head[1].raw) > MaxRefLen {
		return Message{}, fmt.Errorf("%w: ref of more than %d bytes", ErrMalformed, MaxRefLen)
	}

	var scratch [128]byte
	var ends [4]int
	text := scratch[:0]
	for i, t := range head {
		text = t.appendTo(text)
		ends[i] = len(text)
	}

	terms := Term(text)
	return Message{
		JoinRef: terms[:ends[0]],
		Ref:     terms[ends[0]:ends[1]],
		Topic:   terms[ends[1]:ends[2]],
		Event:   terms[ends[2]:ends[3]],
	}, nil
}
