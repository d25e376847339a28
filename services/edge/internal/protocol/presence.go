package protocol

import (
	"bytes"
	"cmp"
	"strings"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/services/edge/internal/rights"
)

// ErrNoFields is the reason for a payload in which the edge cannot read or set a field.
const ErrNoFields rights.Error = "payload must be a JSON object"

const errNotListed rights.Error = "not in the presence list"

// listing remembers a channel's entry in the presence list, but only if the client or its next token can change it.
// After an untrack, the entry keeps its key for the next track, and has no Meta.
type listing struct{ entry *Presence }

// listed reports whether the remembered entry is in the list.
func (l *listing) listed() bool { return l.entry != nil && l.entry.Meta != nil }

// remember records the new entry of a channel with these options. nil is an untrack. Only the clients that track
// themselves, which are those of Supabase, have a key in their options.
func (l *listing) remember(entry *Presence, p *namespace.Presence, o Options) {
	clientTracks := o.Key != "" && p.Enabled()
	canChange := entry != nil && (clientTracks || entry.ByClient || rights.ShowsClaims(p))

	switch {
	case canChange || len(p.Update) > 0:
		l.entry = entry
	case entry != nil: // a handler has replaced the entry
		l.entry = nil
	case l.entry != nil:
		l.entry = &Presence{Key: l.entry.Key, ByClient: l.entry.ByClient}
	}
}

// list reports a joined channel to presence. entry is nil if the client is not in the list.
func (c *Channel) list(s *step, entry *Presence) {
	user := s.userOf(c)
	entry = withUser(entry, user)
	clientWatches := s.Presence && c.options().Watches
	if c.ns.Presence.Enabled() || clientWatches {
		c.flags |= watching
		c.extra.remember(entry, &c.ns.Presence, c.extra.options)
		s.do(Watch{c, entry, c.ns.Presence.MaxListed})
	}

	if entry != nil && entry.Verified() {
		user = cmp.Or(user, entry.Key)
	}
	c.flags |= occupying
	s.do(Occupy{c, user})
}

// watchesList reports whether the channel, which may be nil, receives the presence list.
func (c *Channel) watchesList() bool { return c != nil && c.flags&watching != 0 }

// withUser returns the entry, which may be nil, with [Presence.IsUser] set for the current user of its channel.
func withUser(entry *Presence, user string) *Presence {
	if entry == nil || !entry.ByClient {
		return entry
	}

	compared := *entry
	compared.IsUser = entry.Key == user
	return &compared
}

// recheckKey reports the entry of the channel again if its key has become the user of the channel, or has ceased to be.
func (c *Channel) recheckKey(s *step) {
	if c.extra == nil || !c.extra.listed() {
		return
	}

	entry := c.extra.entry
	if withUser(entry, s.userOf(c)).IsUser != entry.IsUser {
		presenceChange{track: entry}.execute(s, c)
	}
}

// renewEntry applies the claims of a new token to the entry of the channel. old has the listed claims of the
// previous token.
func (c *Channel) renewEntry(s *step, old *rights.Token) error {
	p := &c.ns.Presence
	j := c.pendingJoin()
	entry := c.extra.entry
	if j != nil {
		entry = j.entry
	}

	// An entry from a handler has fields from claims only if the client tracks itself.
	byHandler := p.Key == namespace.KeyHandler && c.extra.options.Key == ""
	inList := entry != nil && entry.Meta != nil
	if !inList || byHandler || !rights.ShowsClaims(p) {
		return nil
	}

	renewed, err := rights.RenewPresence(*entry, p.Meta, old, c.rules(s).Listed(c.access().token, s.userOf(c)))
	switch {
	case err != nil:
	case j != nil:
		j.entry = cmp.Or(renewed, entry)
	default:
		presenceChange{track: renewed}.execute(s, c)
	}
	return err
}

// presenceChange is the change of a channel's entry in the presence list by a push.
type presenceChange struct {
	track   *Presence // the new entry; nil for none
	untrack bool
	watch   bool // add the entry even if the client does not receive the list yet, and start to send the list
}

// execute applies the change. It does nothing once the channel has left the list, so that the late response of a
// handler cannot bring the user back.
func (change presenceChange) execute(s *step, c *Channel) {
	unchanged := change.track == nil && !change.untrack
	if !c.phase.receives() || unchanged {
		return
	}

	entry := withUser(change.track, s.userOf(c))
	switch {
	case c.watchesList():
		if change.untrack {
			entry = nil
		}
		s.do(Track{c, entry})
	case change.watch:
		c.flags |= watching
		s.do(Watch{c, entry, c.ns.Presence.MaxListed})
	default:
		return
	}
	c.extra.remember(entry, &c.ns.Presence, c.extra.options)
}

// changeForUpdate returns the change for [UpdatesEntry]. The rule for pushes does not apply to it.
func changeForUpdate(s *step, c *Channel, m phx.Message) (presenceChange, error) {
	allowed := c.ns.Presence.Update
	switch err := c.rules(s).MayWrite(c.access().token); {
	case err != nil:
		return presenceChange{}, err
	case len(allowed) == 0:
		return presenceChange{}, rights.Error("presence.update is not set")
	case c.extra.entry == nil:
		return presenceChange{}, errNotListed
	case !m.Object:
		return presenceChange{}, ErrNoFields
	}

	entry, err := rights.UpdatePresence(*c.extra.entry, allowed, m.Payload)
	return presenceChange{track: entry}, err
}

// changeForTrack returns the change for [Tracks] and [Untracks]. The client chooses neither a key nor
// fields that the namespace takes from another source.
func changeForTrack(s *step, c *Channel, r PushRequest) (presenceChange, error) {
	p := &c.ns.Presence
	switch {
	case !s.Presence:
		return presenceChange{}, rights.Error("presence is off")
	case r.Kind == Untracks:
		return presenceChange{untrack: true}, nil
	case !rights.IsObject(r.Meta):
		return presenceChange{}, ErrNoFields
	}

	listed := c.rules(s).Listed(c.access().token, s.userOf(c))
	meta := rights.WithClaims(bytes.Clone(r.Meta), p.Meta, listed)
	entry := &Presence{Key: c.extra.options.Key, Meta: meta, ByClient: true}

	serverChoosesKey := p.Enabled() && !strings.HasPrefix(p.Key, namespace.KeyParams)
	switch {
	case c.extra.entry != nil:
		entry.Key, entry.ByClient = c.extra.entry.Key, c.extra.entry.ByClient
	case serverChoosesKey && c.ns.Push != namespace.PushHandler:
		return presenceChange{}, errNotListed
	}
	return presenceChange{track: entry, watch: true}, rights.ValidatePresence(entry)
}
