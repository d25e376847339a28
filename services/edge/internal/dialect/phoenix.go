// Package dialect translates between families of clients and the protocol of a connection: it
// reads joins and pushes, and encodes what differs in replies and endings.
package dialect

import (
	"bytes"
	"cmp"
	"encoding/json"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/gate"
	"github.com/skein-mesh/skein/services/edge/internal/hub"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
	"github.com/skein-mesh/skein/services/edge/internal/rights"
)

// All returns the dialects by their name in a namespace.
func All() map[namespace.Dialect]protocol.Dialect {
	return map[namespace.Dialect]protocol.Dialect{namespace.DialectPhoenix: Phoenix{}, namespace.DialectSupabase: Supabase{}}
}

// Events that clients send to the edge itself.
const (
	eventToken          = "skein:token"      // {"token": "..."}
	eventAccessToken    = "access_token"     // {"access_token": "..."}
	eventConnection     = "skein:connection" // requests the id with which a backend excludes the client from a publish
	eventEdge           = "skein:edge"       // requests the id of the edge, which the demo page shows
	eventUpdatePresence = "skein:presence"   // changes fields of the client's metadata
)

const errServerEvent rights.Error = "event reserved for the server"

// Phoenix is the dialect of phoenix.js and its ports.
type Phoenix struct{}

var _ protocol.Dialect = Phoenix{}

// Join implements [protocol.Dialect]. A client resumes if its parameters contain _skein.
func (Phoenix) Join(ns *namespace.Namespace, name string, params protocol.Payload, socket hub.Format) (protocol.JoinRequest, error) {
	r := protocol.JoinRequest{Topic: name, Format: socket}
	switch {
	case params.Binary:
	case ns.History.Enabled():
		r.Resume = readCursor(phx.Members(params.Data, "_skein")[0])
		r.Resume.Latest = ns.Replay
		r.Format.Cursor = r.Resume.Form.InRef()
	case bytes.Contains(params.Data, []byte(`"_skein"`)): // the search avoids parsing the parameters of plain joins
		// Only streams and Skein's packages may get _skein in this reply. Others would infer a history from it.
		r.Refetches = socket.Version == phx.Stream || namesConnections(phx.Members(params.Data, "_skein")[0])
	}
	return r, nil
}

// namesConnections reports whether a request has the list of earlier connections, which Skein's packages always send.
func namesConnections(request []byte) bool { return phx.Members(request, "connections")[0] != nil }

// maxEarlier is the maximum size of the list of earlier connections, in bytes of JSON.
const maxEarlier = 1024

// readCursor reads the join parameter _skein, whose shape selects how the client receives positions. It is either a
// string with the cursor, or an object with the cursor in "since" and optionally the client's earlier "connections".
func readCursor(request []byte) (r protocol.Resume) {
	switch {
	case bytes.HasPrefix(request, []byte(`"`)):
		r.Form = gate.CursorInEvent
		r.Since = parseCursor(request, `""`)
	case rights.IsObject(request):
		values := phx.Members(request, "since", "connections")
		r.Form = gate.CursorInRef
		r.Since = parseCursor(values[0], phx.Null)

		list := values[1]
		if len(list) == 0 || len(list) > maxEarlier {
			return r
		}
		if err := json.Unmarshal(list, &r.Earlier); err == nil {
			r.Form = gate.CursorVerified
		}
	}
	return r
}

// parseCursor returns the position in a JSON value. none is the value for "from now on".
func parseCursor(value []byte, none phx.Term) channel.Position {
	at, ok := channel.ParsePosition(textOf(value))
	if !ok && len(value) > 0 && phx.Term(value) != none {
		return gate.Unknown
	}
	return at
}

// textOf returns value as a string; empty if it is not a JSON string.
func textOf(value []byte) string {
	s, _ := phx.Term(value).Text()
	return s
}

// JoinToken implements [protocol.Dialect].
func (Phoenix) JoinToken(params []byte) string {
	values := phx.Members(params, "token", "access_token")
	return cmp.Or(textOf(values[0]), textOf(values[1]))
}

// JoinReply implements [protocol.Dialect].
func (Phoenix) JoinReply(p protocol.Payload) (protocol.Payload, error) { return p, nil }

// Push implements [protocol.Dialect].
func (Phoenix) Push(ns *namespace.Namespace, _ protocol.Options, event string, m phx.Message) protocol.PushRequest {
	if r, ok := pushToEdge(event, m); ok {
		return r
	}

	r := protocol.PushRequest{Event: event, ExcludeSender: ns.Push == namespace.PushRelayOthers}
	if channel.ServerOwns(event, false) {
		r.Err = errServerEvent
	}
	return r
}

// pushToEdge reads the events that all dialects share.
func pushToEdge(event string, m phx.Message) (r protocol.PushRequest, ok bool) {
	member := "token"
	switch event {
	case eventAccessToken:
		member = "access_token"
		fallthrough
	case eventToken:
		r.Kind = protocol.RenewsToken
		if !m.Binary {
			r.Token = textOf(phx.Members(m.Payload, member)[0])
		}
	case eventConnection:
		r.Kind = protocol.ReadsID
	case eventEdge:
		r.Kind = protocol.ReadsEdge
	case eventUpdatePresence:
		r.Kind = protocol.UpdatesEntry
	default:
		return r, false
	}
	return r, true
}

// WithField implements [protocol.Dialect].
func (Phoenix) WithField(m phx.Message, name string, value phx.Term) ([]byte, error) {
	hasFields := !m.Binary && (m.Payload == nil || rights.IsObject(m.Payload))
	if !hasFields {
		return nil, protocol.ErrNoFields
	}
	return phx.WithMember(m.Payload, name, []byte(value)), nil
}

// EventName implements [protocol.Dialect].
func (Phoenix) EventName(b channel.Broadcast) string { return b.Event }

// Event implements [protocol.Dialect].
func (Phoenix) Event(c *protocol.Channel, name string, p protocol.Payload) (wsframe.Frame, error) {
	return c.Event(name, p)
}

// Revoked implements [protocol.Dialect].
func (Phoenix) Revoked(*protocol.Channel, string) []wsframe.Frame { return nil }
