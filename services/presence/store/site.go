package store

import (
	"time"

	"github.com/skein-mesh/skein/internal/stepwise"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// This file is about the presences of other sites. A site is an [Edge] without a stream. The
// writer of its presences in a topic is the instance of that site which has sent them last.

// Sites sends the presences of this site to all other sites. Its methods must not block.
type Sites interface {
	// Send queues p, which must not be changed afterwards.
	Send(p *meshv1.SitePresences)
	// Open is called when a topic gets its first edge or backend, and needs the presences of
	// other sites.
	Open(topic string)
	// Close is called when the topic has none any more.
	Close(topic string)
}

// Connect connects the store with other sites. It must be called before the first edge
// attaches.
func (l *Store) Connect(s Sites) { l.remote = s }

// sites contains the state of all sites in a topic.
type sites struct {
	open    bool // the topic has called Sites.Open
	shares  int  // number of shares of other sites
	entries int  // number of presences of other sites
	written bool // other sites have received the presences of this instance
}

// hasLocalEdges reports whether an edge of this site has a share in the topic.
func (t *topic) hasLocalEdges() bool { return len(t.shares) > t.sites.shares }

// used reports whether this site uses a topic.
func (t *topic) used() bool {
	return len(t.refs) > t.sites.entries || t.hasLocalEdges() || len(t.sinks) > 0
}

// openSites requests the presences of other sites.
func (l *Store) openSites(t *topic) {
	if l.remote != nil && !t.sites.open {
		t.sites.open = true
		l.remote.Open(t.name)
	}
}

// closeSites removes the presences of other sites from a topic that this site does not use.
func (l *Store) closeSites(t *topic) {
	for _, r := range t.refs {
		l.drop(t, r)
	}
	for _, s := range t.shares {
		l.leave(t, s)
	}
	if t.sites.open {
		l.remote.Close(t.name)
	}
}

// sendToSites sends a change of this site.
func (l *Store) sendToSites(t *topic, d *delta) {
	if l.remote == nil {
		return
	}

	p := &meshv1.SitePresences{Topic: t.name, Gone: refs(d.freed)}
	if d.by == nil || !d.by.site {
		p.Put, p.Gone = presences(d.joins), append(p.Gone, refs(d.leaves)...)
		p.Unverified = unverifiedRefs(d.joins)
	}

	switch {
	case len(p.GetPut())+len(p.GetGone()) == 0:
	case t.sites.written:
		l.remote.Send(p)
	default: // other sites may have presences from the previous owner of the topic
		l.sendSiteState(t)
	}
}

// sendSiteState sends all presences of this site in a synced topic.
func (l *Store) sendSiteState(t *topic) {
	onlyOtherSites := len(t.refs) == t.sites.entries
	nothingToReplace := onlyOtherSites && !t.sites.written
	if l.remote == nil || nothingToReplace {
		return
	}

	var entries []*entry
	for _, r := range t.entries(nil) {
		if r.edge == nil || !r.edge.site {
			entries = append(entries, r)
		}
	}

	l.budget.Spend(stepwise.Change + len(t.refs)*stepwise.Look)
	t.sites.written = true
	for first := true; first || len(entries) > 0; first = false {
		part, rest := chunk(entries)
		l.remote.Send(&meshv1.SitePresences{
			Topic: t.name, Reset_: first, Complete: len(rest) == 0,
			Put: part, Unverified: unverifiedRefs(entries[:len(part)]),
		})
		entries = rest
	}
}

func unverifiedRefs(entries []*entry) (unverified []string) {
	for _, r := range entries {
		if r.unverified {
			unverified = append(unverified, r.GetRef())
		}
	}
	return unverified
}

// releaseSites is called when another instance of this site owns the topic.
func (l *Store) releaseSites(t *topic) {
	if t.sites.written {
		t.sites.written = false
		l.remote.Send(&meshv1.SitePresences{Topic: t.name, Released: true})
	}
}

// FromSite applies a message of another site. Writer is the instance that sent it.
func (l *Store) FromSite(site, writer string, p *meshv1.SitePresences, now time.Time) {
	t := l.topics[p.GetTopic()]
	if t == nil {
		return
	}
	if p.GetRequested() {
		if t.synced {
			l.sendSiteState(t)
		}
		return
	}

	e := l.sites[site]
	if e == nil {
		e = &Edge{id: site, site: true, shares: map[*topic]*share{}}
		l.sites[site] = e
	}
	s := t.shares[e]
	if s == nil {
		s = &share{edge: e}
		t.shares[e], e.shares[t] = s, s
		t.sites.shares++
	}

	if p.GetReset_() {
		e.round++
		s.round = e.round
	}
	s.writer = writer

	d := delta{by: e}
	l.take(t, s, &meshv1.TrackChange{Put: p.GetPut(), Gone: p.GetGone(), Unverified: p.GetUnverified()}, &d, now)
	if p.GetComplete() {
		d.leaves = append(d.leaves, l.dropOf(t, s, s.round)...)
	}
	l.changed(t, &d, now)
}

// Doubt marks the presences of other sites in a topic as possibly outdated, by replacing their writer with a
// provisional one. It affects those of the given writer, or all if writer is "". [Store.RemoveWriter] later removes
// them with the provisional writer, unless an instance has written the topic again.
func (l *Store) Doubt(topic, writer, provisional string) {
	t := l.topics[topic]
	if t == nil {
		return
	}

	for e, s := range t.shares {
		selected := writer == "" || s.writer == writer
		if e.site && selected {
			s.writer = provisional
		}
	}
}

// RemoveWriter removes the presences that an instance of another site has written last.
func (l *Store) RemoveWriter(writer string, now time.Time) {
	for site, e := range l.sites {
		e.round++ // presences that arrive while the task runs get the new round, and so stay
		round := e.round

		l.tasks.Add(stepwise.Each(e.shares, func(t *topic, s *share) (done bool) {
			if s.writer != writer || t.shares[e] != s {
				return true
			}

			d := delta{by: e, leaves: l.dropSome(t, s, round)}
			done = !s.outdated(round)
			if s.entries == 0 {
				l.leave(t, s)
			}
			l.changed(t, &d, l.now)
			return done
		}))

		l.tasks.Add(func(*stepwise.Budget) bool {
			if len(e.shares) == 0 && l.sites[site] == e {
				delete(l.sites, site)
			}
			return true
		})
	}
	l.proceed(now)
}
