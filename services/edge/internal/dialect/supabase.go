package dialect

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"uuid"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/hub"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
	"github.com/skein-mesh/skein/services/edge/internal/rights"
)

// Events of Supabase clients. Their payloads are envelopes: {"type","event","payload"}.
const (
	eventBroadcast = "broadcast"
	eventPresence  = "presence"
)

// ownerWait is the maximum time for which a join waits for the owner of its topic.
// The Flutter client repeats a join after 2 s, and then leaves the channel permanently.
const ownerWait = 1500 * time.Millisecond

// Limits of the option broadcast.replay of realtime-js.
const (
	defaultReplay = 25
	maxReplay     = 100
)

// Supabase is the dialect of Supabase's realtime-js and its ports.
type Supabase struct{}

var _ protocol.Dialect = Supabase{}

// Join implements [protocol.Dialect]. Missing or invalid options get the defaults of Supabase. Join
// fails if the client requests a feature that Skein does not have.
func (Supabase) Join(ns *namespace.Namespace, name string, params protocol.Payload, socket hub.Format) (protocol.JoinRequest, error) {
	config := phx.Members(phx.Members(params.Data, "config")[0], "postgres_changes", "private", "broadcast", "presence")
	postgresChanges, private := config[0], config[1]
	broadcast := phx.Members(config[2], "replication_ready", "replay", "self", "ack")
	replicationReady, replay := broadcast[0], broadcast[1]
	self, ack := broadcast[2], broadcast[3]
	presence := phx.Members(config[3], "enabled", "key")
	enabled, key := presence[0], presence[1]

	r := protocol.JoinRequest{Topic: name, Format: socket, OwnerWait: ownerWait, Options: protocol.Options{
		Private: requested(private), Self: string(self) == "true", Ack: string(ack) == "true",
		Watches: string(enabled) != "false", Key: rights.ID(key), Reconnects: true,
	}}

	switch {
	case strings.HasSuffix(name, channel.PrivateSuffix):
		return r, rights.Error("the name of a channel must not end with " + channel.PrivateSuffix)
	case requested(postgresChanges):
		return r, rights.Error("postgres_changes is not supported")
	case requested(replicationReady):
		return r, rights.Error("replication_ready is not supported")
	case requested(replay) && !ns.History.Enabled():
		return r, rights.Error("replay is not supported in a namespace without a history")
	case r.Options.Private:
		r.Topic += channel.PrivateSuffix
	}

	if r.Options.Key == "" {
		r.Options.Key = uuid.New().String()
	}
	r.Format.Supabase = true
	if socket.Version == phx.V2 {
		r.Format.Version = phx.Supabase
	}
	if ns.History.Enabled() && !params.Binary {
		r.Resume = readReplay(replay, ns.Replay)
	}

	if err := channel.ValidateTopic(r.Topic); err != nil {
		return r, rights.Error(err.Error())
	}
	return r, nil
}

// requested reports whether an option is neither empty nor off. An unusual value for
// "private" must not select the public channel.
func requested(value []byte) bool {
	return !slices.Contains([]string{"", "null", "false", "0"}, strings.Trim(string(value), "[]{}\" \t\r\n"))
}

// readReplay reads {"since": milliseconds, "limit": number} in the option broadcast.replay.
func readReplay(option []byte, latest int) protocol.Resume {
	r := protocol.Resume{Latest: latest, Marked: true}
	values := phx.Members(option, "since", "limit")
	since, err := strconv.ParseUint(string(values[0]), 10, 63)
	if err != nil {
		return r
	}

	r.From = since * 1000 // From is in microseconds.
	r.Latest = defaultReplay
	if limit, err := strconv.Atoi(string(values[1])); err == nil {
		r.Latest = min(max(limit, 1), maxReplay)
	}
	return r
}

// JoinToken implements [protocol.Dialect]. Clients send the key of their project in place of an
// access token while no user is signed in.
func (Supabase) JoinToken(params []byte) string {
	if token := (Phoenix{}).JoinToken(params); !strings.HasPrefix(token, "sb_") {
		return token
	}
	return ""
}

// JoinReply implements [protocol.Dialect]. The list of table changes is always empty, but the Swift
// and Kotlin clients recognize a successful join by it.
func (Supabase) JoinReply(p protocol.Payload) (protocol.Payload, error) {
	object, ok := rights.AsObject(p.Data)
	if p.Binary || !ok {
		return p, rights.Error("the reply of the handler must be a JSON object")
	}
	return protocol.Payload{Data: phx.WithMember(object, "postgres_changes", []byte("[]"))}, nil
}

// Push implements [protocol.Dialect]. A broadcast without the option ack gets no reply, because the
// Kotlin client joins again after every error.
func (d Supabase) Push(ns *namespace.Namespace, o protocol.Options, event string, m phx.Message) protocol.PushRequest {
	if event == eventAccessToken { // sent to each channel when a user signs in or out, and before a token expires
		return protocol.PushRequest{Kind: protocol.ReplacesToken, Token: d.JoinToken(m.Payload)}
	}
	if r, ok := pushToEdge(event, m); ok {
		return r
	}

	r := protocol.PushRequest{Event: event, ExcludeSender: !o.Self, Quiet: event == eventBroadcast && !o.Ack}
	if m.UserEvent != "" { // a binary broadcast has no envelope
		r.Event, _ = m.UserEvent.Text()
	}

	switch {
	case event == eventPresence:
		readPresence(&r, m)
	case event != eventBroadcast && ns.Push != namespace.PushHandler:
		r.Err = rights.Error(fmt.Sprintf("event %q is not supported; send a broadcast", event))
	case channel.ServerOwns(r.Event, true):
		r.Err = errServerEvent
	case event == eventBroadcast && !m.Binary:
		// meta marks a replay, and ids a table change. realtime-js throws an exception for an
		// event that is no string.
		values := phx.Members(m.Payload, "meta", "ids", "event")
		meta, ids, name := values[0], values[1], values[2]
		nameIsNoString := name != nil && name[0] != '"'
		if meta != nil || ids != nil || nameIsNoString {
			r.Err = rights.Error("a broadcast needs a string as event, and neither meta nor ids")
		}
	}

	// Without ack, the sender would not learn of a refusal, so its broadcast is at least delivered.
	if r.Err == nil && m.Persist != phx.PersistOff && o.Ack {
		name := phx.SupabaseEvent(channel.Broadcast{Event: r.Event, Payload: m.Payload, Binary: m.Binary})
		if err := ns.CheckPersist(name, m.Persist); err != nil {
			r.Err = rights.Error(err.Error())
		}
	}
	return r
}

func readPresence(r *protocol.PushRequest, m phx.Message) {
	values := phx.Members(m.Payload, "event", "payload")
	event := textOf(values[0])
	unknown := event != "track" && event != "untrack"
	switch {
	case m.Binary || unknown:
		r.Err = rights.Error("neither track nor untrack")
	case event == "untrack":
		r.Kind = protocol.Untracks
	case values[1] == nil || phx.Term(values[1]) == phx.Null:
		r.Kind, r.Meta = protocol.Tracks, []byte("{}")
	default:
		r.Kind, r.Meta = protocol.Tracks, values[1]
	}
}

// WithField implements [protocol.Dialect].
func (Supabase) WithField(m phx.Message, name string, value phx.Term) ([]byte, error) {
	inner, err := Phoenix{}.WithField(phx.Message{Payload: phx.Members(m.Payload, "payload")[0], Binary: m.Binary}, name, value)
	if err != nil {
		return nil, err
	}
	return phx.WithMember(m.Payload, "payload", inner), nil
}

// EventName implements [protocol.Dialect].
func (Supabase) EventName(b channel.Broadcast) string { return phx.SupabaseEvent(b) }

// Event implements [protocol.Dialect].
func (Supabase) Event(c *protocol.Channel, name string, p protocol.Payload) (wsframe.Frame, error) {
	return c.Version().SupabaseBroadcast(channel.Broadcast{Topic: c.Topic(), Event: name, Payload: p.Data, Binary: p.Binary})
}

// Revoked implements [protocol.Dialect].
func (Supabase) Revoked(c *protocol.Channel, reason string) []wsframe.Frame {
	return []wsframe.Frame{c.Notice("system", fmt.Appendf(nil, `{"extension":"system","status":"error","message":%s,"channel":%s}`,
		phx.Text(reason), phx.Text(strings.TrimPrefix(c.Name(), namespace.SupabasePrefix))))}
}
