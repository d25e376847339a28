package topiclog

import (
	"container/list"
	"context"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/internal/follow"
	"github.com/skein-mesh/skein/internal/pushkey"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/namespace"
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

// memory implements [Log] in the memory of this router.
type memory struct {
	config        *Config
	confirmNoLog  func(topic string) bool // reports whether no earlier log of a topic exists
	groups        [ring.Groups]group
	bytes         atomic.Int64
	extraKeyBytes atomic.Int64 // the sum of kept.spare
	epochs        atomic.Uint64
	evicted       uint64 // messages
	cursorEnds    uint32 // calls of [Logs.Doubt]

	nextTrim int       // the next group
	trimmed  time.Time // when the previous one was
}

type group struct {
	logs  map[string]*keptLog
	byAge list.List // of *kept that may have something to evict, sorted by written
}

// keptLog is a log in memory.
type keptLog struct {
	*history.Log

	topic         string
	element       *list.Element // nil if it is not in byAge
	bytes         int           // that are counted in the total
	extraKeyBytes int           // bytes by which its keys exceed its messages; only keys of expired messages can
	written       time.Time     // when it became the last one of byAge
	needed        time.Time     // time when a subscriber last received its position
	cursorEnds    uint32        // those of the memory when the epoch began, or the log arrived
	sites         siteOrder
}

func (g *group) touch(k *keptLog, now time.Time) {
	k.written = now
	if k.element == nil {
		k.element = g.byAge.PushBack(k)
	}
	g.byAge.MoveToBack(k.element)
}

func (g *group) exempt(k *keptLog) {
	if k.element != nil {
		g.byAge.Remove(k.element)
		k.element = nil
	}
}

func (m *memory) get(topic string) *keptLog { return m.groups[ring.Group(topic)].logs[topic] }

func (m *memory) len() (n int) {
	for g := range m.groups {
		n += len(m.groups[g].logs)
	}
	return n
}

func (m *memory) put(topic string, log *history.Log) *keptLog {
	g := &m.groups[ring.Group(topic)]
	k := &keptLog{Log: log, topic: topic, cursorEnds: m.cursorEnds}
	g.touch(k, m.config.Now())
	set(&g.logs, topic, k)
	m.recount(k)
	return k
}

func (m *memory) remove(k *keptLog) {
	g := &m.groups[ring.Group(k.topic)]
	g.exempt(k)
	delete(g.logs, k.topic)
	m.bytes.Add(int64(-k.bytes))
	m.extraKeyBytes.Add(int64(-k.extraKeyBytes))
}

func (m *memory) clear(group int) {
	for _, k := range m.groups[group].logs {
		m.remove(k)
	}
}

// recount updates the total after a change of k.
func (m *memory) recount(k *keptLog) {
	keyBytes := k.Memory() - k.Bytes()
	extraKeyBytes := max(keyBytes-k.Bytes(), 0)
	if extraKeyBytes != k.extraKeyBytes {
		m.extraKeyBytes.Add(int64(extraKeyBytes - k.extraKeyBytes))
		k.extraKeyBytes = extraKeyBytes
	}
	before := k.bytes
	k.bytes = topicBytes + len(k.topic) + k.Memory()
	if k.bytes == before {
		return
	}
	m.bytes.Add(int64(k.bytes - before))
	if m.excess() > 0 {
		m.config.Wake()
	}
}

func (m *memory) excess() int {
	if m.config.MemoryBytes == 0 {
		return 0
	}
	return int(m.bytes.Load() - m.config.MemoryBytes)
}

// congested reports whether keys of expired messages are about to displace the messages of other
// topics, and k is one of the causes. Such keys cannot be evicted, because they are promised.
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
	if confirmed := m.confirmNoLog(topic); !confirmed {
		return false
	}
	return m.config.Receives == nil || m.config.Receives(ring.Group(topic))
}

// Append implements [Log].
func (m *memory) Append(r publish.Request, limits namespace.History) {
	if r.GetBroadcast().GetSkipHistory() {
		m.config.Deliver(r, r.GetBroadcast())
		return
	}
	k := m.open(r.Topic(), limits)
	key := pushkey.Whole(r.Publish)
	if r.GetSite() != "" && !k.Has(key) {
		if inOrder := k.sites.advance(r.Publish); !inOrder {
			m.config.Done(r, overtaken())
			return
		}
	}
	// The sender of a chain keeps its messages and repeats them, so it can wait.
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
		m.config.Done(r, publish.Outcome{Owner: m.config.Owners.Self, Position: at, Repeated: true})
		return
	}
	m.config.Deliver(r, b)
}

// Head implements [Log].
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
	page := k.Page(req)
	return func(context.Context) (*meshv1.ReadHistoryResponse, error) { return page, nil }
}

// Break implements [Log].
func (m *memory) Break(topic string, limits namespace.History) {
	if k := m.get(topic); k != nil {
		m.remove(k)
		m.open(topic, limits)
	}
}

// needsRenewal reports whether k may lack messages of an absent router.
func (m *memory) needsRenewal(k *keptLog) bool { return k.cursorEnds != m.cursorEnds }

// renewIfDue gives such a log its next epoch, and announces that. k may be nil.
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

// Tick implements [Log].
func (m *memory) Tick(now time.Time) {
	dueGroups := min(now.Sub(m.trimmed)/(trimTime/ring.Groups), ring.Groups)
	for range dueGroups {
		for _, k := range m.groups[m.nextTrim].logs {
			m.renewIfDue(k)
			used := k.Trim(now)
			m.recount(k)
			if !used && now.Sub(k.needed) >= history.PositionTTL {
				m.remove(k)
			} else if k.element == nil && m.dispensable(k) {
				m.groups[m.nextTrim].touch(k, now)
			}
		}
		m.nextTrim = (m.nextTrim + 1) % ring.Groups
		m.trimmed = now
	}
	m.evict(now)
}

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
		switch {
		case k == nil:
			return
		case m.dispensable(k):
			m.remove(k)
		default:
			m.evicted += k.Evict(m.excess(), now)
			m.recount(k)
			if k.Bytes() == 0 {
				g.exempt(k)
			}
		}
	}
}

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
