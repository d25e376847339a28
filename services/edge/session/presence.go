package session

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/skein-mesh/skein/pkg/namespace"
	"github.com/skein-mesh/skein/pkg/phx"
)

// PresenceTracker keeps the presence list of each topic. Its methods never block. They may
// be called under a lock of the hub, so they must not call the hub: [Watcher.Push] and
// broadcasts follow later.
type PresenceTracker interface {
	// which has just joined the topic, and
	Enter(topic string, w Watcher, maxListed int, p *Presence)
	// Track adds w to the list, or changes its entry.
	Track(topic string, w Watcher, p Presence)
	// Untrack removes w from the list. w still receives the changes.
	Untrack(topic string, w Watcher)
	// Leave undoes Enter. It does nothing without an earlier Enter. If moving is true,
	// the client reconnects to another edge, so its entry remains for a short time.
	Leave(topic string, w Watcher, moving bool)
}

// Watcher is a channel that receives the presence list.
type Watcher interface {
	// Push sends an event to this channel only, unless the channel has ended. It takes
	// a lock of the hub.
	Push(event string, payload []byte)
}

// presence returns the entry of the channel in the presence list, or nil if the channel
// is not listed. response is the presence from the handler, or nil. presence fails if
// the entry is invalid for clients.
func (j *joinState) presence(response *Presence, now time.Time) (*Presence, error) {
	if err := errors.Join(response.validate(), checkKey(j.presenceKey)); err != nil {
		return nil, err
	}
	p := &j.ns.Presence
	if !p.Enabled() || p.Key == namespace.KeyHandler {
		return response, nil
	}
	key := presenceKey(p, j.params.json(), j.grant)
	if key == "" {
		return nil, nil
	}
	entry := &Presence{Key: key, Meta: withClaims(paramsMeta(p.Meta, j.params.json(), now), p.Meta, j.grant)}
	return entry, entry.validate()
}

// enter starts to send the presence list of the topic to the client. It adds the client
// to the list, unless p is nil. The hub keeps the channel in its topic during the call.
func (c *Channel) enter(p *Presence) {
	tracker := c.session.shared.Presence
	supabase := c.ns.Dialect == namespace.DialectSupabase && tracker != nil && c.extra.realtime.presence
	if supabase || c.ns.Presence.Enabled() {
		c.extra.entered.Store(true)
		c.remember(p)
		tracker.Enter(c.topic, c, c.ns.Presence.MaxListed, p)
	}
}

// presenceChange is the change of a channel's entry in the presence list by a push.
type presenceChange struct {
	track   *Presence // the new entry; nil for none
	untrack bool
	enter   bool // add the entry even if the client does not receive the list yet, and start to send the list
}

// eventUpdatePresence changes fields of the client's metadata. null removes a field.
const eventUpdatePresence = "skein:presence"

const errNotListed ruleError = "not in the presence list"

// decideUpdate handles [eventUpdatePresence]. The rule for pushes does not apply to it.
func (p *pushState) decideUpdate(m phx.Message) pushEffects {
	allowed := p.ns.Presence.Update
	switch err := p.rules().mayWrite(p.grant); {
	case err != nil:
		return deny(err)
	case len(allowed) == 0:
		return deny(ruleError("presence.update is not set"))
	case p.entry == nil:
		return deny(errNotListed)
	case !m.Object:
		return deny(errNoFields)
	}
	for field := range phx.Each(m.Payload) {
		if !slices.Contains(allowed, string(field)) {
			return deny(ruleError(fmt.Sprintf("presence.update does not allow the field %.64q", field)))
		}
	}
	entry := *p.entry
	for i, value := range phx.Members(m.Payload, allowed...) {
		switch phx.Term(value) {
		case "":
		case phx.Null:
			entry.Meta = phx.WithMember(entry.Meta, allowed[i], nil)
		default:
			entry.Meta = phx.WithMember(entry.Meta, allowed[i], value)
		}
	}
	if err := entry.validate(); err != nil {
		return deny(err)
	}
	return pushEffects{step: pushTrack, presence: presenceChange{track: &entry}}
}

// remember keeps the entry of the channel, if the client can change it later.
func (c *Channel) remember(entry *Presence) {
	if p := &c.ns.Presence; len(p.Update) > 0 || c.format.Supabase && p.Enabled() && entry != nil {
		c.extra.entry.Store(entry)
	}
}

// updatePresence changes the entry of the channel. The hub keeps the channel in its
// topic during the call.
func (c *Channel) updatePresence(change presenceChange) {
	tracker, entered := c.session.shared.Presence, c.extra.entered.Load()
	switch {
	case change.untrack && entered:
		c.remember(nil)
		tracker.Untrack(c.topic, c)
	case change.track != nil && entered:
		c.remember(change.track)
		tracker.Track(c.topic, c, *change.track)
	case change.track != nil && change.enter:
		c.extra.entered.Store(true)
		tracker.Enter(c.topic, c, c.ns.Presence.MaxListed, change.track)
	}
}
