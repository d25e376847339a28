package topiclog

import (
	"time"

	"github.com/skein-mesh/skein/internal/stepwise"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/history"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
)

// window limits the size of the logs that one peer has not confirmed yet, in bytes. Publishes
// share the link, and wait behind at most this much.
const window = 4 << 20

// reportInterval is the time between two reports that a long transfer goes on.
const reportInterval = time.Second

// outgoing is the side of the previous owner in a [Transfer]. It keeps the logs that have left [memory], and nothing
// is appended to them meanwhile. Each log is in one of three states:
//
//   - It is unsent while it waits in the queue for its new owner, or for [Transfer.revise] to put it there.
//   - It is in flight from when it is sent until that router responds. If the router accepts it, it is removed.
//   - It is refused otherwise, usually because the views still differ. The next tick queues it again.
//
// A log whose link breaks in flight, or that waits for too long, is dropped. That costs its subscribers a refetch,
// whereas a second copy could give one position to two messages.
//
// The lock of each group guards its element of groups. The other fields change only with exclusive access.
type outgoing struct {
	config   *Config
	memory   *memory
	takeBack func(topic string, log *history.Log) // takes a log whose topic this router owns again

	// groups has all logs, by topic. The lists in to and refused may still contain logs that were sent or removed
	// since, which send skips.
	groups  [ring.Groups]movingGroup
	to      map[string]*queue // by new owner
	refused []*movingLog

	queries  map[string]*meshv1.HistoryQuery // the latest query of each peer, until it is answered
	reported time.Time                       // when these peers last heard that the transfer goes on, or it was idle

	// progress is when a peer last confirmed a log or a part of one, or no log was waiting for a peer.
	progress time.Time
	// expiredBefore marks the logs that have waited for too long: those that were disowned before it.
	expiredBefore time.Time
}

type movingGroup struct {
	logs  map[string]*movingLog
	bytes int
}

// movingLog is a log that belongs to another router.
type movingLog struct {
	*keptLog

	disowned   time.Time // when another router became the owner
	firstOwner string    // that router
	rerouted   bool      // a later view has chosen yet another owner
	sentTo     string    // the receiver while the log is in flight, and otherwise ""

	// couldRespond is set if the receiver's own stream to this router was up when the log was sent. Otherwise its
	// response may be lost.
	couldRespond bool
}

// queue has the logs for one new owner.
type queue struct {
	unsent   []*movingLog
	inFlight map[string]*movingLog
	bytes    int // of the logs in flight, which count against the window
}

// get returns the log of a topic after its revisions, or nil.
func (o *outgoing) get(topic string) *movingLog {
	o.memory.get(topic) // its revisions may move it here

	l := o.groups[ring.Group(topic)].logs[topic]
	if l == nil {
		return nil
	}
	if kept := o.revise(l); !kept {
		return nil
	}
	return l
}

// totals returns the number of logs and their size.
func (o *outgoing) totals() (logs, bytes int) {
	for _, g := range &o.groups {
		logs += len(g.logs)
		bytes += g.bytes
	}
	return logs, bytes
}

func (o *outgoing) queueFor(id string) *queue {
	if o.to[id] == nil {
		o.to[id] = &queue{}
	}
	return o.to[id]
}

func (o *outgoing) add(l *movingLog) {
	g := &o.groups[l.group]
	set(&g.logs, l.topic, l)
	g.bytes += l.bytes
}

func (o *outgoing) remove(l *movingLog) {
	o.freeWindow(l)

	g := &o.groups[l.group]
	delete(g.logs, l.topic)
	g.bytes -= l.bytes
}

// freeWindow frees the room of l in its window.
func (o *outgoing) freeWindow(l *movingLog) {
	if l.sentTo != "" {
		queue := o.queueFor(l.sentTo)
		delete(queue.inFlight, l.topic)
		queue.bytes -= l.bytes
		l.sentTo = ""
	}
}

// drop gives up a log, and counts it as lost.
func (o *outgoing) drop(l *movingLog) {
	o.remove(l)
	o.memory.lost.Add(1)
}

// empty replaces a log by one with a new epoch, and counts it as lost. The topic must still reach its owner, because
// that ends a log which has come there from the other side of a partition. l may be nil.
func (o *outgoing) empty(l *movingLog) {
	if l == nil {
		return
	}
	if limits := o.config.limits(l.topic); limits != nil {
		l.Log = history.NewLog(*limits, o.config.Now())
		o.memory.lost.Add(1)
	}
}

// dropInFlight drops the selected logs among those in flight.
func (o *outgoing) dropInFlight(lost func(*movingLog) bool) {
	for _, queue := range o.to {
		for _, l := range queue.inFlight {
			if lost(l) {
				o.drop(l)
			}
		}
	}
}

// clear discards the logs of a group, and visits only those in flight.
func (o *outgoing) clear(group int) {
	if len(o.groups[group].logs) > 0 {
		o.dropInFlight(func(l *movingLog) bool { return int(l.group) == group })
		o.memory.lost.Add(uint64(len(o.groups[group].logs)))
		o.groups[group] = movingGroup{}
	}
}

// reassign empties the queues after a view change. [Transfer.revise] fills them for the new owners.
func (o *outgoing) reassign() {
	for _, queue := range o.to {
		queue.unsent = nil
	}
}

func (o *outgoing) needsSending(l *movingLog) bool { return o.get(l.topic) == l && l.sentTo == "" }

// offer queues a log for its owner in the current view.
func (o *outgoing) offer(l *movingLog) {
	queue := o.queueFor(o.config.Owners.Ring.Owner(l.topic))
	queue.unsent = append(queue.unsent, l)
}

// fill sends the logs for which the window of their owner has room.
func (o *outgoing) fill(owner string, queue *queue, budget *stepwise.Budget) {
	for len(queue.unsent) > 0 && budget.Left() {
		l := queue.unsent[0]
		blocked := queue.bytes >= window || !o.reachable(owner)
		if blocked && o.needsSending(l) {
			return
		}

		queue.unsent[0] = nil
		queue.unsent = queue.unsent[1:]
		budget.Spend(l.copyWork())
		o.send(l, owner)
	}
}

// reclaim takes back the log of a topic that this router owns again. The lock of its group suffices.
func (o *outgoing) reclaim(topic string) {
	if l := o.get(topic); l != nil && o.config.Owners.Owns(topic) {
		o.send(l, o.config.Owners.Self)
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
	case o.mayLackOtherSites(l):
		o.drop(l)
	case owner == o.config.Owners.Self:
		o.remove(l)
		o.takeBack(l.topic, l.Log)
	default:
		l.sentTo = owner
		l.couldRespond = o.config.Peers[owner].Edges != nil
		queue := o.queueFor(owner)
		set(&queue.inFlight, l.topic, l)
		queue.bytes += l.bytes
		for _, part := range l.Parts(l.topic, o.config.Now()) {
			o.config.Peers.Send(owner, &meshv1.PeerRequest{Histories: []*meshv1.HistoryPart{part}})
		}
	}
}

// mayLackOtherSites reports whether a log may lack a message of another site that its receiver would not notice.
func (o *outgoing) mayLackOtherSites(l *movingLog) bool {
	if o.config.Sites == nil {
		return false
	}

	// This router passes such messages on only for a while. After that, only the owner knows whether it has missed one.
	passesOn := o.config.Now().Sub(l.disowned) < ownership.Lately
	return !o.config.Sites.Complete(l.topic) || l.rerouted && !passesOn
}

// handle processes a peer's responses to logs, and its queries.
func (o *outgoing) handle(from string, m *meshv1.PeerRequest) {
	budget := stepwise.Step
	for _, r := range m.GetHistoryResponses() {
		l := o.get(r.GetTopic())
		switch {
		case l == nil || l.sentTo != from:
		case r.GetAccepted():
			o.remove(l)
			o.progress = o.config.Now()
			o.fill(from, o.queueFor(from), &budget)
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

// reportProgress keeps the routers with a query from giving up a transfer that has no log for them at the moment.
func (o *outgoing) reportProgress(now time.Time) {
	if now.Sub(o.reported) < reportInterval || !o.progress.After(o.reported) {
		return
	}

	o.reported = now
	for id, q := range o.queries {
		if o.canAnswer(id, q) {
			o.config.sendNote(id, &meshv1.HistoryNote{Note: &meshv1.HistoryNote_Absent{Absent: q.GetRound()}})
		}
	}
}

// idle reports whether no log of another router is left, not even among those that are still in [memory].
func (o *outgoing) idle() bool {
	logs, _ := o.totals()
	return logs == 0 && !o.memory.unrevised.Pending()
}

// awaitsPeer reports whether a log waits for a response or a link, and not only for the next step of this router.
func (o *outgoing) awaitsPeer() bool {
	for owner, queue := range o.to {
		lacksLink := len(queue.unsent) > 0 && !o.reachable(owner)
		if lacksLink || len(queue.inFlight) > 0 {
			return true
		}
	}
	return false
}

// expire gives up the logs that have waited for too long. A higher failure_timeout extends that time only if a response
// can still come, because the new owner holds back the publishes meanwhile.
func (o *outgoing) expire(now time.Time) {
	extended := o.config.extendWait(KeepTime)
	if now.Sub(o.progress) >= extended {
		o.expiredBefore = now.Add(-extended + time.Nanosecond) // includes a log that has waited exactly that long
	}

	o.dropInFlight(func(l *movingLog) bool {
		if responseCanCome := l.couldRespond && o.config.Peers[l.sentTo].Edges != nil; responseCanCome {
			return l.disowned.Before(o.expiredBefore)
		}
		return now.Sub(l.disowned) >= KeepTime
	})
}

func (o *outgoing) tick(now time.Time) {
	if !o.idle() && now.Sub(o.progress) >= KeepTime {
		o.expire(now)
	}

	for _, l := range o.refused {
		o.offer(l)
	}
	o.refused = nil

	budget := stepwise.Step
	for owner, queue := range o.to {
		o.fill(owner, queue, &budget)
	}

	if o.idle() {
		clear(o.to)
		o.reported = now
	}
	if !o.awaitsPeer() {
		o.progress = now
	}
	o.reportProgress(now)
}
