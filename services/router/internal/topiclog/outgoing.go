package topiclog

import (
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/history"
)

// window is the size of the logs that one peer may not have confirmed, in bytes. Publishes
// share the link, and wait behind at most this much.
const window = 4 << 20

// outgoing is the side of the previous owner in a [Transfer]. It keeps the logs that have left [memory], and nothing
// is appended to them meanwhile. Each log is in one of three states:
//
//   - It is unsent while it waits in the queue for its new owner.
//   - It is in flight from when it is sent until that router responds. If the router accepts it, it is removed.
//   - It is refused otherwise, usually because the views still differ. The next tick queues it again.
//
// A log whose link breaks in flight, or that waits for too long, is dropped. That costs its subscribers a refetch,
// whereas a second copy could give one position to two messages.
//
// All fields change only with exclusive access.
type outgoing struct {
	config   *Config
	memory   *memory
	takeBack func(topic string, log *history.Log) // takes a log whose topic this router owns again

	// groups has all logs, by topic. The lists in to and refused may still contain logs that were sent or removed
	// since, which send skips.
	groups  [ring.Groups]map[string]*movingLog
	to      map[string]*queue // by new owner
	refused []*movingLog

	queries  map[string]*meshv1.HistoryQuery // the latest query of each peer, until it is answered
	progress time.Time                       // when a peer last confirmed a log or a part of one

	count, bytes int    // the totals of the logs in groups
	lost         uint64 // logs that were dropped, or that arrived and could not be continued
}

// movingLog is a log that belongs to another router.
type movingLog struct {
	*keptLog

	disowned time.Time // when another router became the owner
	sentTo   string    // the receiver while the log is in flight, and otherwise ""

	// couldRespond is set if the receiver's own stream to this router was up when the log was sent. Otherwise its
	// response may be lost.
	couldRespond bool
}

// queue has the logs for one new owner.
type queue struct {
	unsent   []*movingLog
	inFlight int // bytes that count against the window
}

func (o *outgoing) get(topic string) *movingLog { return o.groups[ring.Group(topic)][topic] }

func (o *outgoing) queueFor(id string) *queue {
	if o.to[id] == nil {
		o.to[id] = &queue{}
	}
	return o.to[id]
}

func (o *outgoing) add(l *movingLog) {
	set(&o.groups[ring.Group(l.topic)], l.topic, l)
	o.count++
	o.bytes += l.bytes
}

func (o *outgoing) remove(l *movingLog) {
	o.freeWindow(l)
	delete(o.groups[ring.Group(l.topic)], l.topic)

	o.count--
	o.bytes -= l.bytes
	if o.count == 0 {
		clear(o.to)
	}
}

// freeWindow frees the room of l in its window.
func (o *outgoing) freeWindow(l *movingLog) {
	if l.sentTo != "" {
		o.queueFor(l.sentTo).inFlight -= l.bytes
		l.sentTo = ""
	}
}

// drop gives up the log of a topic, and counts it as lost.
func (o *outgoing) drop(topic string) {
	if l := o.get(topic); l != nil {
		o.remove(l)
		o.lost++
	}
}

// empty replaces the log of a topic by one with a new epoch, and counts it as lost. The topic must still reach its
// owner, because that ends a log which has come there from the other side of a partition.
func (o *outgoing) empty(topic string, limits namespace.History) {
	if l := o.get(topic); l != nil {
		l.Log = history.NewLog(limits, o.config.Now())
		o.lost++
	}
}

func (o *outgoing) dropIf(lost func(*movingLog) bool) {
	for _, logs := range &o.groups {
		for topic, l := range logs {
			if lost(l) {
				o.drop(topic)
			}
		}
	}
}

func (o *outgoing) clear(group int) {
	for _, l := range o.groups[group] {
		o.remove(l)
	}
}

// reassign sorts the logs by their owners in a new view.
func (o *outgoing) reassign() {
	for _, queue := range o.to {
		queue.unsent = nil
	}

	for _, logs := range &o.groups {
		for _, l := range logs {
			o.offer(l)
		}
	}
}

func (o *outgoing) needsSending(l *movingLog) bool { return o.get(l.topic) == l && l.sentTo == "" }

// offer queues a log for its owner in the current view.
func (o *outgoing) offer(l *movingLog) {
	queue := o.queueFor(o.config.Owners.Ring.Owner(l.topic))
	queue.unsent = append(queue.unsent, l)
}

// fill sends the logs for which the window of their owner has room.
func (o *outgoing) fill(owner string, queue *queue) {
	for len(queue.unsent) > 0 && queue.inFlight < window && o.reachable(owner) {
		l := queue.unsent[0]
		queue.unsent[0] = nil
		queue.unsent = queue.unsent[1:]
		o.send(l, owner)
	}
}

func (o *outgoing) reachable(owner string) bool {
	return o.config.Peers[owner].Link != nil || owner == o.config.Owners.Self
}

// send hands a log to its owner, which may be this router again.
func (o *outgoing) send(l *movingLog, owner string) {
	if !o.needsSending(l) {
		return
	}

	// A log that is in doubt gets its new epoch now, because the new owner would not know of that doubt.
	leaves := owner != o.config.Owners.Self
	superseded := leaves && o.config.Superseded != nil && o.config.Superseded(o.config.Now())
	if o.config.limits(l.topic) != nil && (superseded || o.memory.needsRenewal(l.keptLog)) {
		l.Log = o.memory.renew(l.topic, l.Log)
		l.cursorEnds = o.memory.cursorEnds
	}

	switch {
	case o.config.Sites != nil && !o.config.Sites.Complete(l.topic):
		// The log may lack a message of another site.
		o.drop(l.topic)
	case owner == o.config.Owners.Self:
		o.remove(l)
		o.takeBack(l.topic, l.Log)
	default:
		l.sentTo = owner
		l.couldRespond = o.config.Peers[owner].Edges != nil
		o.queueFor(owner).inFlight += l.bytes
		for _, part := range l.Parts(l.topic, o.config.Now()) {
			o.config.Peers.Send(owner, &meshv1.PeerRequest{Histories: []*meshv1.HistoryPart{part}})
		}
	}
}

// handle processes a peer's responses to logs, and its queries.
func (o *outgoing) handle(from string, m *meshv1.PeerRequest) {
	for _, r := range m.GetHistoryResponses() {
		l := o.get(r.GetTopic())
		switch {
		case l == nil || l.sentTo != from:
		case r.GetAccepted():
			o.remove(l)
			o.progress = o.config.Now()
			o.fill(from, o.queueFor(from))
		default:
			o.freeWindow(l)
			o.refused = append(o.refused, l)
		}
	}

	if q := m.GetHistoryQuery(); q != nil {
		o.queries[from] = q
	}

	// A note confirms a part of a large log, or requests one log ahead of the others, regardless of the window.
	for _, note := range m.GetHistoryNotes() {
		l := o.get(note.GetTopic())
		switch {
		case note.GetReceiving():
			o.progress = o.config.Now()
		case !o.canAnswer(from, note.GetWanted()):
		case l != nil:
			o.send(l, from)
		default:
			o.config.sendNote(from, &meshv1.HistoryNote{
				Topic: note.GetTopic(),
				Note:  &meshv1.HistoryNote_Absent{Absent: note.GetWanted().GetRound()},
			})
		}
	}
}

// canAnswer reports whether this router has the view of a query, and can respond.
func (o *outgoing) canAnswer(from string, q *meshv1.HistoryQuery) bool {
	return q != nil && q.GetView() == o.config.Owners.Ring.Hash() && o.config.Peers[from].Link != nil
}

// respond answers the queries when no log is left. An earlier response would let a new owner begin a second log.
func (o *outgoing) respond() {
	for id, q := range o.queries {
		if o.idle() && o.canAnswer(id, q) {
			o.config.Peers.Send(id, &meshv1.PeerRequest{NoHistories: q.GetRound()})
			delete(o.queries, id)
		}
	}
}

func (o *outgoing) idle() bool { return o.count == 0 }

// expired reports whether l has waited for too long. A higher failure_timeout extends that time only if a response
// can still come, because the new owner holds back the publishes meanwhile.
func (o *outgoing) expired(l *movingLog, now time.Time) bool {
	keep := KeepTime
	sent := l.sentTo != ""
	responseCanCome := sent && l.couldRespond && o.config.Peers[l.sentTo].Edges != nil
	if !sent || responseCanCome {
		keep = o.config.extendWait(KeepTime)
	}
	return now.Sub(l.disowned) >= keep && now.Sub(o.progress) >= keep
}

func (o *outgoing) tick(now time.Time) {
	if !o.idle() && now.Sub(o.progress) >= KeepTime {
		o.dropIf(func(l *movingLog) bool { return o.expired(l, now) })
	}

	for _, l := range o.refused {
		o.offer(l)
	}
	o.refused = nil

	for owner, queue := range o.to {
		o.fill(owner, queue)
	}
}
