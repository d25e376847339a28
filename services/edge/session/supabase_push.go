package session

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/namespace"
	"github.com/skein-mesh/skein/pkg/phx"
)

// Events of Supabase clients. Their payloads are envelopes: {"type","event","payload"}.
const (
	eventBroadcast = "broadcast"
	eventPresence  = "presence"
)

// decideSupabase decides about the push of a Supabase client that may push.
func (p *pushState) decideSupabase(event string, m phx.Message) pushEffects {
	switch {
	case event == eventPresence:
		return p.decidePresence(m)
	case event != eventBroadcast && p.ns.Push != namespace.PushHandler:
		return deny(ruleError(fmt.Sprintf("event %q is not supported; send a broadcast", event)))
	case event != eventBroadcast || m.Binary:
		return p.decideEvent(eventOf(event, m), m)
	}
	// meta marks a replay, and ids a table change. realtime-js throws an exception for an
	// event that is no string.
	values := phx.Members(m.Payload, "meta", "ids", "event")
	if values[0] != nil || values[1] != nil || values[2] != nil && values[2][0] != '"' {
		return deny(ruleError("a broadcast needs a string as event, and neither meta nor ids"))
	}
	return p.decideEvent(event, m)
}

// eventOf returns the event of a push. A binary broadcast has no envelope, so its own name
// is the event.
func eventOf(event string, m phx.Message) string {
	if m.UserEvent != "" {
		event, _ = m.UserEvent.Text()
	}
	return event
}

// eventName returns the name of a broadcast for the rules of its namespace.
func eventName(ns *namespace.Namespace, b channel.Broadcast) string {
	if ns.Dialect == namespace.DialectSupabase {
		return phx.SupabaseEvent(b)
	}
	return b.Event
}

// noReply reports whether a push gets no reply: a broadcast without the option ack. The
// Kotlin client joins again after every error.
func (c *Channel) noReply(event string) bool {
	return c.format.Supabase && event == eventBroadcast && !c.extra.realtime.ack
}

// decidePresence handles the events track and untrack. If a handler decides about pushes,
// these events take effect only after it has replied ok.
func (p *pushState) decidePresence(m phx.Message) pushEffects {
	values := phx.Members(m.Payload, "event", "payload")
	do := pushEffects{step: pushTrack}
	switch event := textOf(values[0]); {
	case m.Binary || event != "track" && event != "untrack":
		return deny(ruleError("neither track nor untrack"))
	case !p.listed:
		return deny(ruleError("presence is off"))
	case event == "untrack":
		do.presence.untrack = true
	default:
		entry, err := p.tracked(values[1])
		if err != nil {
			return deny(err)
		}
		do.presence = presenceChange{track: entry, enter: true}
	}
	if p.ns.Push == namespace.PushHandler {
		do.step = pushCall
	}
	return do
}

// tracked returns the entry for a track. The client chooses neither a key nor fields that
// the namespace takes from another source.
func (p *pushState) tracked(meta []byte) (*Presence, error) {
	switch {
	case meta == nil || phx.Term(meta) == phx.Null:
		meta = []byte("{}")
	case !isObject(meta):
		return nil, errNoFields
	}
	entry := &Presence{Key: p.realtime.key, Meta: withClaims(bytes.Clone(meta), p.ns.Presence.Meta, p.grant)}
	switch {
	case p.entry != nil:
		entry.Key = p.entry.Key
	case p.ns.Presence.Enabled() && !strings.HasPrefix(p.ns.Presence.Key, namespace.KeyParams) && p.ns.Push != namespace.PushHandler:
		return nil, errNotListed
	}
	return entry, entry.validate()
}
