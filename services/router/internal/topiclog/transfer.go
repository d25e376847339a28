package topiclog

import (
	"time"

	"github.com/skein-mesh/skein/internal/failure"
	"github.com/skein-mesh/skein/internal/pushkey"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/history"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

// Timeouts of a transfer. Both count from its last progress.
const (
	// WaitTime is the time after which a new owner begins the logs that it has not received.
	WaitTime = failure.HistoryWait
	// KeepTime is the time after which a previous owner deletes the logs that no router has
	// accepted. It is shorter than WaitTime, so that a topic does not have two logs.
	KeepTime = failure.HistoryKeep
)

// extendWait returns the length of a wait for another router under the current failure_timeout.
func (c *Config) extendWait(wait time.Duration) time.Duration { return c.Members.Timeout.Extend(wait) }

// Transfer moves the logs in memory when the owners of their topics change:
//
//  1. Each router queries all others after a view change. Until all have responded, it does
//     not begin the log of a topic: another router may have an earlier one.
//  2. It sends each log that belongs to another router to the new owner. That router accepts
//     it if it owns the topic in its own view.
//  3. It responds to a query when it has the same view and no such log any more.
//
// If a publish or a read waits meanwhile, the same steps run for its topic alone, ahead of the
// others. So it waits for a round trip, however long the transfer takes.
//
// The logs leave in steps, see [revision]. The timeouts count only the time in which a peer owes something.
//
// If a link breaks, it is unknown whether a log arrived. The sender then deletes it, so that
// there are never two. Should two meet nevertheless, a new epoch begins, because each of them
// may lack messages of the other.
//
// awaits and confirmNoLog need the lock of the topic's group, and all other methods need exclusive access.
type Transfer struct {
	config *Config
	memory *memory
	heads  *heads
	bypass *bypass
	split  *split
	in     *incoming
	out    *outgoing

	// cursorEnds was the value of memory.cursorEnds when this router began to wait for logs. If they differ,
	// [Logs.Doubt] was called since, and each log that arrives needs a new epoch.
	cursorEnds uint32
	// interrupted has the groups that have had a gap since then. [Sites] remembers a gap only for some seconds, and a
	// transfer can take longer.
	interrupted [ring.Groups]bool
}

func newTransfer(c *Config, m *memory, h *heads, b *bypass, s *split) *Transfer {
	t := &Transfer{config: c, memory: m, heads: h, bypass: b, split: s}
	t.in = &incoming{config: c, converged: true, from: map[string]*source{}}
	t.out = &outgoing{
		config:   c,
		memory:   m,
		takeBack: t.adopt,
		to:       map[string]*queue{},
		queries:  map[string]*meshv1.HistoryQuery{},
	}
	m.out = t.out
	return t
}

// begin starts a transfer after a view change.
func (t *Transfer) begin() {
	if t.config.Limits == nil || t.config.Store != nil {
		return
	}

	now := t.config.Now()
	t.out.reassign()
	t.reviseAll(&revision{view: new(t.config.Owners.Ring), adopted: now})

	if t.in.converged {
		t.cursorEnds = t.memory.cursorEnds
		clear(t.interrupted[:])
	}
	t.in.begin(now)
}

// interrupt ends the logs of a group that are on their way, in both directions.
func (t *Transfer) interrupt(group int) {
	t.out.clear(group)
	if t.config.Owners.Ring.Has(t.config.Owners.Self) { // a router that is still joining has missed nothing of its own
		t.interrupted[group] = true
	}
}

// awaits reports whether the log of a topic may still arrive.
func (t *Transfer) awaits(topic string) bool { return !t.in.converged && t.memory.get(topic) == nil }

// confirmNoLog reports whether no router has a log of a topic that this router owns. It queries those that may.
func (t *Transfer) confirmNoLog(topic string) bool {
	return t.out.get(topic) == nil && t.in.confirmNoLog(topic)
}

// handle receives the logs in a peer's message and responds to them. Then both sides take their queries and responses.
func (t *Transfer) handle(from string, m *meshv1.PeerRequest) {
	var responses []*meshv1.HistoryResponse
	for _, part := range m.GetHistories() {
		accepted := t.receive(from, part)
		if part.GetLast() {
			responses = append(responses, &meshv1.HistoryResponse{Topic: part.GetTopic(), Accepted: accepted})
		} else {
			// This shows progress, so that the sender does not give up a large log.
			t.config.sendNote(from, &meshv1.HistoryNote{
				Topic: part.GetTopic(),
				Note:  &meshv1.HistoryNote_Receiving{Receiving: true},
			})
		}
	}
	if responses != nil {
		t.config.Peers.Send(from, &meshv1.PeerRequest{HistoryResponses: responses})
	}

	t.in.handle(from, m)
	t.out.handle(from, m)
}

// receive takes one part of a log. It reports whether the sender must delete its copy after the last part.
func (t *Transfer) receive(from string, part *meshv1.HistoryPart) (accepted bool) {
	topic := part.GetTopic()
	accepted = t.config.Owners.Owns(topic) && t.out.get(topic) == nil

	limits := t.config.limits(topic)
	cannotContinue := limits == nil || t.config.Store != nil || t.config.missedLately(topic)
	if cannotContinue {
		delete(t.in.source(from).parts, topic)
		if accepted && part.GetLast() {
			t.memory.lost.Add(1)
			// A router that was cut off may return with another log of this topic. Reporting the topic as if it had a
			// new message makes a router with other rules discard that log.
			t.bypass.ordered(ring.Group(topic), &meshv1.Broadcast{Topic: topic})
		}
		return accepted
	}

	log := t.in.receive(from, part, *limits)
	switch {
	case log == nil || !accepted:
	case t.memory.get(topic) != nil:
		// The topic has two logs, and each may lack messages of the other.
		t.memory.Break(topic, *limits)
	case t.cursorEnds != t.memory.cursorEnds || t.split.mayLack(from, topic):
		// A log that was on its way must escape neither the end of all cursors, nor the list of this router.
		t.adopt(topic, t.memory.renew(topic, log))
	default:
		t.adopt(topic, log)
	}
	return accepted
}

// adopt continues a log that has had no owner for a while. It adds what other sites have
// published meanwhile.
func (t *Transfer) adopt(topic string, log *history.Log) {
	group := ring.Group(topic)
	limits := *t.config.limits(topic)
	log.SetLimits(limits) // a reload may have changed them on its way
	k := t.memory.put(topic, log)
	t.heads.outdateTopic(topic)

	if t.config.Sites == nil {
		return
	}
	recent, ok := t.config.Sites.Adopt(topic)
	if !ok || t.interrupted[group] {
		t.memory.Break(topic, limits)
		return
	}

	// The previous owner has appended the recent publishes up to the last one whose key the log knows.
	next := len(recent)
	for next > 0 && !log.Has(pushkey.Whole(recent[next-1])) {
		next--
	}
	for _, p := range recent[:next] {
		k.sites.advance(p)
	}
	for _, p := range recent[next:] {
		if !p.GetBroadcast().GetSkipHistory() {
			t.memory.Append(publish.Request{Publish: p, Group: group}, limits)
		}
	}
}

// LinkDown deletes the logs that a peer may or may not have received.
func (t *Transfer) LinkDown(id string) {
	t.out.dropInFlight(func(l *movingLog) bool { return l.sentTo == id })
}

// InboundDown forgets what a peer has sent on a stream that has ended.
func (t *Transfer) InboundDown(id string) {
	delete(t.in.from, id)
	delete(t.out.queries, id)
}

// Converge sends and collects the responses to queries. The caller calls it after every change.
func (t *Transfer) Converge(now time.Time) {
	t.out.respond()
	t.in.collect(now)
}

func (t *Transfer) tick(now time.Time) (busy bool) {
	t.revise()
	t.out.tick(now)
	return !t.out.idle() || !t.in.converged
}
