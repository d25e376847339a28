package phx

import (
	"fmt"
	"strings"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/wsframe"
)

// The binary frames of Supabase's realtime-js, which does not support those of Phoenix.
// The encoding is the type of the payload.
const (
	userPushKind      = 3
	userBroadcastKind = 4

	opaqueEncoding = 0
	jsonEncoding   = 1
)

const (
	envelopeEvent       = "broadcast"
	eventBroadcast Term = `"` + envelopeEvent + `"`
)

// Persist is the option with which a Supabase client requires that its broadcast is stored.
type Persist uint8

// The values of [Persist].
const (
	PersistOff Persist = iota
	PersistOn
	PersistWithTTL
)

// readPersist reads the metadata of a broadcast, such as {"persist": true} or {"persist": {"ttl": 60}}.
func readPersist(metadata []byte) Persist {
	if len(metadata) == 0 || !Valid(metadata) {
		return PersistOff
	}

	option := Members(metadata, "persist")[0]
	switch {
	case option == nil || Term(option) == Null || string(option) == "false":
		return PersistOff
	case Members(option, "ttl")[0] != nil:
		return PersistWithTTL
	default:
		return PersistOn
	}
}

// decodeUserPush decodes the binary broadcast of a client. Its header has seven bytes: [userPushKind], the lengths of
// five fields (join_ref, ref, topic, event, metadata), and the encoding. These fields and the payload follow.
func decodeUserPush(data []byte) (Message, error) {
	const headerSize, fieldCount = 7, 5
	if len(data) < headerSize {
		return Message{}, fmt.Errorf("%w: truncated broadcast", ErrMalformed)
	}

	var tokens [fieldCount]token
	payload, err := cutTokens(tokens[:], data[1:1+fieldCount], data[headerSize:])
	if err != nil {
		return Message{}, err
	}
	m, err := newMessage([4]token(tokens[:4]))
	if err != nil {
		return Message{}, err
	}

	event := m.Event
	m.Event = eventBroadcast
	m.Persist = readPersist(tokens[4].raw)
	switch data[headerSize-1] {
	case opaqueEncoding:
		m.Payload, m.Binary, m.UserEvent = payload, true, event
		return m, nil
	case jsonEncoding:
		if !Valid(payload) {
			return Message{}, fmt.Errorf("%w: payload of a broadcast", ErrMalformed)
		}
		m.Payload, m.Object = wrapUserPush(event, payload), true
		return m, nil
	default:
		return Message{}, fmt.Errorf("%w: encoding of a broadcast", ErrMalformed)
	}
}

// wrapUserPush puts a JSON payload into the envelope that Supabase clients use for the events of an application.
func wrapUserPush(event Term, payload []byte) []byte {
	const fixed = len(`{"type":"broadcast","event":,"payload":}`)
	b := make([]byte, 0, fixed+len(event)+len(payload))
	b = append(append(b, `{"type":"broadcast","event":`...), event...)
	b = append(append(b, `,"payload":`...), payload...)
	return append(b, '}')
}

// SupabaseEvent returns the name under which Supabase clients receive a broadcast. Their own
// JSON broadcasts all have the event "broadcast", and the name in the payload.
func SupabaseEvent(b channel.Broadcast) string {
	if b.Binary || b.Event != envelopeEvent {
		return b.Event
	}
	event, _ := Term(Members(b.Payload, "event")[0]).Text()
	return event
}

// SupabaseBroadcast is [Version.Broadcast] for Supabase clients, in [V1] or [Supabase]. Their
// listeners need each event of an application in an envelope {"type","event","payload"}.
func (v Version) SupabaseBroadcast(b channel.Broadcast) (wsframe.Frame, error) {
	return v.supabaseBroadcast(b, nil)
}

// Replayed encodes a broadcast from a history for a Supabase client. Its metadata says so,
// and contains the position as id.
func (v Version) Replayed(b channel.Broadcast) (wsframe.Frame, error) {
	return v.supabaseBroadcast(b, []byte(`{"replayed":true,"id":"`+b.Position.String()+`"}`))
}

func (v Version) supabaseBroadcast(b channel.Broadcast, meta []byte) (wsframe.Frame, error) {
	b.Topic = strings.TrimSuffix(b.Topic, channel.PrivateSuffix)
	b.Payload, b.Binary = v.asJSON(b.Payload, b.Binary)
	switch {
	case b.Binary && v != Supabase:
		return wsframe.Frame{}, ErrBinary
	case b.Binary:
		return userBroadcast(b.Topic, b.Event, opaqueEncoding, meta, b.Payload)
	case channel.ServerOwns(b.Event, true):
		return v.Broadcast(b)
	case b.Event != envelopeEvent:
		b.Event, b.Payload = envelopeEvent, wrapUserPush(Text(b.Event), b.Payload)
	}

	// The Kotlin client reads a payload that is no object only from a binary frame. Names
	// that are too long for its header still fit into a text frame.
	if payload := Members(b.Payload, "payload")[0]; v == Supabase && len(payload) > 0 && payload[0] != '{' {
		if f, err := userBroadcast(b.Topic, SupabaseEvent(b), jsonEncoding, meta, payload); err == nil {
			return f, nil
		}
	}

	if meta != nil {
		b.Payload = WithMember(b.Payload, "meta", meta)
	}
	return v.Broadcast(b)
}

// userBroadcast encodes a binary broadcast for a client. Its header has five bytes: [userBroadcastKind], the lengths of
// three fields (topic, event, metadata), and the encoding. These fields and the payload follow.
func userBroadcast(topic, event string, encoding byte, meta, payload []byte) (wsframe.Frame, error) {
	if len(topic) > maxHeaderField || len(event) > maxHeaderField {
		return wsframe.Frame{}, ErrHeader
	}

	const headerSize = 5
	return wsframe.Build(wsframe.Binary, headerSize+len(topic)+len(event)+len(meta)+len(payload), func(b []byte) []byte {
		b = append(b, userBroadcastKind, byte(len(topic)), byte(len(event)), byte(len(meta)), encoding) //nolint:gosec // at most maxHeaderField
		b = append(append(append(b, topic...), event...), meta...)
		return append(b, payload...)
	}), nil
}
