package route

import (
	"cmp"
	"crypto/rand"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

// After a failure of the store, a publish pauses for as long as it has waited so far, within these limits.
const (
	firstPause   = 20 * time.Millisecond
	longestPause = 250 * time.Millisecond
)

// link has the publishes that one peer has not acknowledged.
type link struct {
	publish.Link

	mu      sync.Mutex // guards the fields below, because all groups share the link
	seq     uint64
	pending map[uint64]*Forward
}

// Forward is a publish that was sent to its owner.
type Forward struct {
	waiting

	queue  *queue
	traced func(publish.Outcome) // nil without a trace
}

// LinkUp begins to forward publishes over the link to a peer.
func (t *Table) LinkUp(id string) {
	t.links[id] = &link{Link: t.c.Peers[id].Link, pending: map[uint64]*Forward{}}
}

// forward sends w to its owner. If a history stores the message of a backend, it gets a key here, by which
// an owner recognizes a repetition. A publish that this router orders itself is never repeated, so it needs
// no key, and saves the store three commands.
func (t *Table) forward(q *queue, w waiting, owner string) {
	needsKey := w.Backend && len(w.GetKey()) == 0 && !w.GetBroadcast().GetSkipHistory() && t.c.HasHistory(q.topic)
	if needsKey {
		w.Key = make([]byte, 16)
		_, _ = rand.Read(w.Key) // never returns an error
	}

	b, traced := t.c.Trace(w.GetBroadcast(), owner)
	f := &Forward{w, q, traced}
	q.target = owner
	q.outstanding++

	sent := t.links[owner].send(f, b)
	if sent {
		t.Counts.Forwards.Add(1)
		return
	}
	t.Counts.LinkFull.Add(1)
	t.end(f, publish.Outcome{Error: publish.Overloaded}, false)
}

func (l *link) send(f *Forward, b *meshv1.Broadcast) bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.seq++
	queued := l.Forward(&meshv1.Publish{
		Seq: l.seq, Broadcast: b, Key: f.GetKey(), Content: f.GetContent(),
		Site: f.GetSite(), SiteOrder: f.GetSiteOrder(), Chain: f.GetChain(),
	})
	if !queued {
		return false
	}
	l.pending[l.seq] = f

	return true
}

// Take removes the forward with this seq from a link, or returns nil. It needs the lock of
// no group. The caller passes the result to Acknowledged.
func (t *Table) Take(id string, from publish.Link, seq uint64) *Forward {
	l := t.links[id]
	if l == nil || l.Link != from {
		return nil
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	f := l.pending[seq]
	delete(l.pending, seq)
	return f
}

// Acknowledged handles the response of the owner. A publish with a key is sent again if the
// owner has changed, or does not know whether its store has the message. One without a key is sent
// again only to another owner, and only if the previous one certainly has not ordered it.
func (t *Table) Acknowledged(f *Forward, ack *meshv1.PublishAck) {
	o := publish.Outcome{
		Owner: f.queue.target, Error: ack.GetError(), Uncertain: ack.GetUncertain(), Reason: ack.GetReason(),
		Repeated: ack.GetRepeated(),
		Position: channel.Position{Epoch: ack.GetEpoch(), Offset: ack.GetOffset()},
	}

	// Unavailable without a reason means that the peer could not order the topic, as during a view change. With a
	// reason, such as a failure of the store, the publish is repeated only if its outcome is unknown.
	temporary := o.Error == publish.Unavailable && (o.Reason == "" || o.Uncertain)
	safe := f.repeatable()
	if !safe && !o.Uncertain {
		safe = t.c.Owners.Ring.Owner(f.queue.topic) != f.queue.target
	}
	inTime := f.since.IsZero() || t.c.Now().Sub(f.since) < t.extend(BufferTimeout, f.Sent || o.Uncertain)

	t.end(f, o, temporary && safe && inTime)
	t.drain(f.queue)
}

// repeatable reports whether the owner ignores f if it has ordered it already.
func (f *Forward) repeatable() bool { return len(f.GetKey()) > 0 }

// end reports the outcome of f, or buffers f again before the later publishes of its topic.
func (t *Table) end(f *Forward, o publish.Outcome, again bool) {
	if f.traced != nil {
		f.traced(o)
	}

	f.queue.outstanding--
	if !again {
		t.c.Done(f.Request, o)
		return
	}

	f.Sent = f.Sent || o.Uncertain
	f.reason = o.Reason
	if f.since.IsZero() {
		f.since = t.c.Now()
	}

	if o.Reason != "" { // a store that is down can fail at once, and the whole topic pauses so that its order stays
		now := t.c.Now()
		f.queue.resumes = now.Add(min(max(now.Sub(f.since), firstPause), longestPause))
	}

	t.c.Budget.Force(f.Request)
	t.waiting.Add(1)
	i, _ := slices.BinarySearchFunc(f.queue.buffered, f.number,
		func(w waiting, number uint64) int { return cmp.Compare(w.number, number) })
	f.queue.buffered = slices.Insert(f.queue.buffered, i, f.waiting)
	t.c.Wake()
}

// LinkDown buffers the unacknowledged forwards of a link that have a key, and fails the others.
func (t *Table) LinkDown(id string) {
	lost := t.links[id].pending
	delete(t.links, id)

	failed := publish.Outcome{Error: publish.Unavailable, Uncertain: true}
	for _, seq := range slices.Sorted(maps.Keys(lost)) {
		t.end(lost[seq], failed, lost[seq].repeatable())
		t.store(lost[seq].queue)
	}
}

// Idle reports whether nothing is buffered, and only backends wait for outcomes.
func (t *Table) Idle() bool {
	for _, l := range t.links {
		for _, f := range l.pending {
			if !f.Backend {
				return false
			}
		}
	}
	return !t.Waits()
}
