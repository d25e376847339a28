package topiclog

import (
	"container/list"
	"context"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/internal/follow"
	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/pushkey"
	"github.com/skein-mesh/skein/internal/stepwise"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/history"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

const (
	// trimTime is the time in which the expired messages of all groups are removed once.
	trimTime = 10 * time.Second
	// topicBytes is the approximate memory of a log without messages and keys.
	topicBytes = 300
	// maxEvictions is the maximum number of logs from which one tick frees memory.
	maxEvictions = 10_000
)

// memory implements [Log] in the memory of this router. It has the only copy of each log, and [Transfer] takes a log
// out when its topic gets another owner.
//
// A log begins with a random epoch when its topic is first used. So removing a log hides no loss: no earlier
// cursor continues in the next one, and the subscribers refetch their state. Its idempotency keys end with it.
//
// Appends may exceed [Config.MemoryBytes] until a tick evicts messages, because eviction needs all groups.
type memory struct {
	config *Config
	// confirmNoLog reports whether no earlier log of a topic exists, and queries the routers that may have one.
	confirmNoLog func(topic string) bool
	out          *outgoing // takes the logs of other owners
	groups       [ring.Groups]group

	// These totals are atomic, because several groups change them at the same time.
	bytes         atomic.Int64  // the sum of keptLog.bytes
	extraKeyBytes atomic.Int64  // the sum of keptLog.extraKeyBytes
	epochs        atomic.Uint64 // epochs that have begun here
	lost          atomic.Uint64 // logs that were discarded, here or on their way, although their topics have a history

	// The other fields change only with exclusive access.
	evicted    uint64          // messages that were removed to free memory
	cursorEnds uint32          // how often [Logs.Doubt] has ended all cursors
	unrevised  stepwise.Groups // those whose logs may not have seen every [revision]
	untrimmed  stepwise.Groups // those whose turn to be trimmed has come
	nextTrim   int             // the group whose turn comes next
	trimmed    time.Time       // when the previous turn came
}

// group has the logs that share a lock.
type group struct {
	logs  map[string]*keptLog
	byAge list.List // each *keptLog that may have something to evict, the least recently written first

	revisions            stepwise.Journal[*revision] // also for the logs that have left
	bytes, extraKeyBytes int                         // its parts of the totals in memory
}

// keptLog is a log with its bookkeeping. [memory.recount] must follow each change of its size.
type keptLog struct {
	*history.Log

	topic   string
	element *list.Element // its place in group.byAge; nil while it is exempt from eviction
	bytes   int           // its size, as counted in memory.bytes

	// extraKeyBytes is the amount by which its idempotency keys are larger than its messages. Only keys that have
	// outlived their messages can cause that.
	extraKeyBytes int

	written time.Time // when it last moved to the end of group.byAge
	needed  time.Time // when a subscriber last received its position

	// cursorEnds was the value of memory.cursorEnds when the epoch began, or the log arrived. If the two differ, the
	// log must be renewed before it is read or handed over.
	cursorEnds uint32
	group      uint8 // of the topic
	sites      siteOrder
	revisions  stepwise.Cursor[*revision]
}

// touch makes k the last candidate for eviction.
func (g *group) touch(k *keptLog, now time.Time) {
	k.written = now
	if k.element == nil {
		k.element = g.byAge.PushBack(k)
	}
	g.byAge.MoveToBack(k.element)
}

// exempt hides k from eviction until it is touched again.
func (g *group) exempt(k *keptLog) {
	if k.element != nil {
		g.byAge.Remove(k.element)
		k.element = nil
	}
}

// get returns the log of a topic after its revisions, or nil.
func (m *memory) get(topic string) *keptLog {
	k := m.groups[ring.Group(topic)].logs[topic]
	if k == nil {
		return nil
	}
	if kept := m.revise(k); !kept {
		return nil
	}
	return k
}

func (m *memory) len() (n int) {
	for g := range m.groups {
		n += len(m.groups[g].logs)
	}
	return n
}

func (m *memory) put(topic string, log *history.Log) *keptLog {
	group := uint8(ring.Group(topic)) //nolint:gosec // below 256
	g := &m.groups[group]
	k := &keptLog{Log: log, topic: topic, group: group, cursorEnds: m.cursorEnds, revisions: g.revisions.End()}
	g.touch(k, m.config.Now())
	set(&g.logs, topic, k)
	m.recount(k)
	return k
}

func (m *memory) remove(k *keptLog) {
	g := &m.groups[k.group]
	g.exempt(k)
	delete(g.logs, k.topic)
	m.count(g, -k.bytes, -k.extraKeyBytes)
}

// clear discards the logs of a group without visiting them.
func (m *memory) clear(number int) {
	g := &m.groups[number]
	m.lost.Add(uint64(len(g.logs)))
	m.count(g, -g.bytes, -g.extraKeyBytes)
	g.logs = nil
	g.byAge.Init()
}

// count adds to the totals.
func (m *memory) count(g *group, bytes, extraKeyBytes int) {
	g.bytes += bytes
	m.bytes.Add(int64(bytes))

	if extraKeyBytes != 0 {
		g.extraKeyBytes += extraKeyBytes
		m.extraKeyBytes.Add(int64(extraKeyBytes))
	}
}

// recount updates the totals after a change of k, and requests an eviction if they exceed the limit.
func (m *memory) recount(k *keptLog) {
	keyBytes := k.Memory() - k.Bytes() - k.ErasedKeyBytes() // an eviction lets those expire
	extraKeyBytes := max(keyBytes-k.Bytes(), 0)
	bytes := topicBytes + len(k.topic) + k.Memory()
	if bytes == k.bytes && extraKeyBytes == k.extraKeyBytes {
		return
	}

	m.count(&m.groups[k.group], bytes-k.bytes, extraKeyBytes-k.extraKeyBytes)
	k.bytes, k.extraKeyBytes = bytes, extraKeyBytes
	if m.excess() > 0 {
		m.config.Wake()
	}
}

// excess returns the bytes above the limit. It is not positive while the logs fit.
func (m *memory) excess() int {
	if m.config.MemoryBytes == 0 {
		return 0
	}
	return int(m.bytes.Load() - m.config.MemoryBytes)
}

// congested reports whether keys of expired messages are about to displace the messages of other
// topics, and k is one of the causes. Such keys cannot be evicted, because a retry would then be published twice.
func (m *memory) congested(k *keptLog) bool {
	share := m.config.MemoryBytes / 16
	keysExceedShare := k.extraKeyBytes > 0 && share > 0 && m.extraKeyBytes.Load() > share
	return keysExceedShare && m.bytes.Load() > m.config.MemoryBytes-share
}

// open returns the log of a topic. If there is none, a new epoch begins.
func (m *memory) open(topic string, limits namespace.History) *keptLog {
	k := m.get(topic)
	if k == nil {
		k = m.put(topic, history.NewLog(limits, m.config.Now()))
		m.epochs.Add(1)
		m.config.Subscribers.Announce(topic, k.Last())
	}
	return k
}

// Ready implements [Log].
func (m *memory) Ready(topic string) bool {
	if m.get(topic) != nil {
		return true
	}

	// A log that has left and belongs here again does not wait for its turn.
	m.out.reclaim(topic)
	if m.get(topic) != nil {
		return true
	}

	// A new log must not compete with an earlier one.
	return m.confirmNoLog(topic)
}

// Append implements [Log].
func (m *memory) Append(r publish.Request, limits namespace.History) {
	if r.GetBroadcast().GetSkipHistory() {
		m.config.Deliver(r, r.GetBroadcast())
		return
	}

	k := m.open(r.Topic(), limits)
	key := pushkey.Whole(r.Publish)
	// A new publish of another site is refused if the log already has a later one of that site.
	if r.GetSite() != "" && !k.Has(key) {
		if inOrder := k.sites.advance(r.Publish); !inOrder {
			m.config.Done(r, overtaken())
			return
		}
	}

	// The sender of a chain, a sequence of ordered publishes, keeps its messages and retries them. So only such a
	// publish is refused to save memory.
	canWait := r.GetChain() != 0 && r.GetSite() == ""
	if canWait && m.congested(k) && !k.Has(key) {
		m.config.Done(r, publish.Outcome{
			Error:  publish.Overloaded,
			Reason: "the idempotency keys of the last 30 s fill history_memory; raise it to publish faster",
		})
		return
	}

	m.groups[r.Group].touch(k, m.config.Now())
	b, at := k.Append(r.GetBroadcast(), key, k.written)
	m.recount(k)
	if b == nil {
		// The log knows the key, so this is a retry.
		m.config.Done(r, publish.Outcome{Owner: m.config.Owners.Self, Position: at, Repeated: true})
		return
	}
	m.config.Deliver(r, b)
}

// Head implements [Log]. It returns false for a new log, because open has already announced its head.
func (m *memory) Head(topic string, limits namespace.History) (channel.Position, bool) {
	existed := m.get(topic) != nil
	k := m.open(topic, limits)
	k.needed = m.config.Now()
	return k.Last(), existed
}

// Read implements [Log].
func (m *memory) Read(req *meshv1.ReadHistoryRequest, limits namespace.History) Reader {
	m.renewIfDue(m.get(req.GetTopic()))
	k := m.open(req.GetTopic(), limits)
	k.needed = m.config.Now()

	k.Trim(k.needed)
	m.recount(k)

	// The page is built now, because the reader runs without the lock.
	page := k.Page(req)
	return func(context.Context) (*meshv1.ReadHistoryResponse, error) { return page, nil }
}

// Break implements [Log].
func (m *memory) Break(topic string, limits namespace.History) {
	if k := m.get(topic); k != nil {
		m.remove(k)
		m.lost.Add(1)
		m.open(topic, limits)
	}
}

// needsRenewal reports whether k may lack messages of an absent router.
func (m *memory) needsRenewal(k *keptLog) bool { return k.cursorEnds != m.cursorEnds }

// renewIfDue gives a log that needs renewal its next epoch, and announces that. k may be nil.
func (m *memory) renewIfDue(k *keptLog) {
	if k == nil || !m.needsRenewal(k) || m.config.limits(k.topic) == nil {
		return
	}

	k.Log = m.renew(k.topic, k.Log)
	k.cursorEnds = m.cursorEnds
	m.config.Subscribers.Announce(k.topic, k.Last())
}

// renew returns a log with the same messages, offsets and keys in the next epoch. No earlier cursor continues in
// it, so their subscribers refetch. A new subscriber is promised only what follows its join, so it may receive
// these messages although those of an absent router could lie between them.
func (m *memory) renew(topic string, log *history.Log) (renewed *history.Log) {
	now := m.config.Now()
	epoch := follow.Renew(log.Last().Epoch)
	for _, part := range log.Parts(topic, now) {
		part.Epoch = epoch
		for _, e := range part.GetEntries() {
			if b := e.GetBroadcast(); b != nil {
				e.Broadcast = history.Stamp(b, channel.Position{Epoch: epoch, Offset: e.GetOffset()})
			}
		}
		renewed = history.Receive(renewed, part, *m.config.limits(topic), now)
	}

	m.epochs.Add(1)
	return renewed
}

// Reassign implements [Log]. [Transfer] moves the logs.
func (*memory) Reassign() {}

// Saturated implements [Log].
func (*memory) Saturated() bool { return false }

// Appends implements [Log].
func (*memory) Appends(string) bool { return false }

// AppendsForOthers implements [Log].
func (*memory) AppendsForOthers() bool { return false }

// Tick implements [Log]. It visits each group once in trimTime, which spreads the work, and also the refetches that
// renewals cause.
func (m *memory) Tick(now time.Time) (more bool) {
	const interval = trimTime / ring.Groups
	if now.Sub(m.trimmed) > trimTime {
		m.trimmed = now.Add(-trimTime)
	}
	for ; now.Sub(m.trimmed) >= interval; m.trimmed = m.trimmed.Add(interval) {
		m.untrimmed.Add(m.nextTrim)
		m.nextTrim = (m.nextTrim + 1) % ring.Groups
	}

	budget := stepwise.Step
	m.untrimmed.Visit(&budget, func(group int) {
		for _, k := range m.groups[group].logs {
			budget.Spend(m.trim(k, now))
		}
	})

	m.evict(now)
	return m.untrimmed.Pending()
}

// trim renews k if that is due, and removes what has expired. It returns its work.
func (m *memory) trim(k *keptLog, now time.Time) (work int) {
	if kept := m.revise(k); !kept {
		return stepwise.Change
	}

	work = stepwise.Look
	if m.needsRenewal(k) {
		work = k.copyWork()
		m.renewIfDue(k)
	}

	entries := k.Len()
	used := k.Trim(now)
	m.recount(k)

	if !used && now.Sub(k.needed) >= history.PositionTTL {
		m.remove(k)
		return work + stepwise.Change
	}
	if k.element == nil && m.dispensable(k) {
		m.groups[k.group].touch(k, now)
	}
	return work + (entries-k.Len())*stepwise.Look
}

// copyWork returns the work of renewing or sending k.
func (k *keptLog) copyWork() int { return stepwise.Change + 2*k.Len()*stepwise.Look }

// dispensable reports whether k has only a position, and no subscribers.
func (m *memory) dispensable(k *keptLog) bool {
	return k.Memory() == 0 && !m.config.Subscribers.Has(k.topic)
}

// evict frees memory, beginning with the logs that were not written for the longest time. A log
// first loses its messages, oldest first. When it has become dispensable, it waits for another
// turn, in which it loses its position.
func (m *memory) evict(now time.Time) {
	for n := 0; n < maxEvictions && m.excess() > 0; n++ {
		g, k := m.oldest()
		if k == nil {
			return
		}

		kept := m.revise(k)
		switch {
		case !kept:
		case m.dispensable(k):
			m.remove(k)
			m.lost.Add(1)
		default:
			m.evicted += k.Evict(m.excess(), now)
			m.recount(k)
			if k.Bytes() == 0 {
				g.exempt(k)
			}
		}
	}
}

// oldest returns the first candidate for eviction among all groups, or nil.
func (m *memory) oldest() (g *group, oldest *keptLog) {
	for i := range m.groups {
		front := m.groups[i].byAge.Front()
		if front == nil {
			continue
		}
		k, ok := front.Value.(*keptLog)
		if !ok {
			continue
		}
		if oldest == nil || k.written.Before(oldest.written) {
			g, oldest = &m.groups[i], k
		}
	}
	return g, oldest
}
