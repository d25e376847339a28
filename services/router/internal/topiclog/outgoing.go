package topiclog

import (
	"time"

	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/history"
)

// window is the size of the logs that one peer may not have confirmed, in bytes. Publishes
// share the link, and wait behind at most this much.
const window = 4 << 20

// outgoing is the side of the previous owner in a [Transfer].
type outgoing struct {
	config   *Config
	memory   *memory
	takeBack func(topic string, log *history.Log) // takes a log whose topic this router owns again
	groups   [ring.Groups]map[string]*movingLog
	to       map[string]*queue               // by new owner
	refused  []*movingLog                    // they are offered again in the next tick
	queries  map[string]*meshv1.HistoryQuery // without a response, by peer
	progress time.Time                       // when a peer last confirmed something

	count, bytes int // of all logs
	lost         uint64
}

// movingLog is a log that belongs to another router.
type movingLog struct {
	*keptLog

	disowned     time.Time // when another router became the owner
	sentTo       string    // router that has not responded yet; "" for none
	couldRespond bool      // that router had its link to this one then; otherwise its response may be lost
}

type queue struct {
	unsent   []*movingLog
	inFlight int // bytes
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

func (o *outgoing) drop(topic string) {
	if l := o.get(topic); l != nil {
		o.remove(l)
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

func (o *outgoing) send(l *movingLog, owner string) {
	if !o.needsSending(l) {
		return
	}
	if o.config.limits(l.topic) != nil && o.memory.needsRenewal(l.keptLog) {
		l.Log = o.memory.renew(l.topic, l.Log)
		l.cursorEnds = o.memory.cursorEnds
	}
	switch {
	case o.config.Sites != nil && !o.config.Sites.Complete(l.topic):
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

// respond responds to the queries when no log is left.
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
