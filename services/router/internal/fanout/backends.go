package fanout

import (
	"container/list"
	"maps"
	"slices"

	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

// Sink receives the messages of one backend subscription. Its methods are called with a
// lock of the exchange held and must only queue.
type Sink interface {
	// Deliver queues a broadcast. It returns false if the queue is full.
	Deliver(b *meshv1.Broadcast) bool
	// Announce reports the latest position of a topic, so that the sink can read missing messages from the history.
	// The zero position reports that the history may have messages that were not delivered; a position follows.
	Announce(topic string, at channel.Position)
	// Established is called once, when every router has the subscription.
	Established()
	// Interrupted reports that messages may have been lost since Established. It may be
	// called more than once.
	Interrupted()
	// InterruptedBy is like Interrupted, with a cause for the backend.
	InterruptedBy(cause string)

	// Gate returns the gate with which the sink begins and ends at a cut; see [Cuts]. All its filters share it.
	Gate() *Gate
	// Discard empties the queue of a sink that has not begun yet.
	Discard()
}

// maxNames is the maximum number of topics or prefixes in one message.
const maxNames = 5000

// Subscription is a topic or prefix to which a backend subscribes.
type Subscription struct {
	filter Filter
	sink   Sink
	gate   *Gate // of the sink

	seq   uint64        // the change that peers must acknowledge
	place *list.Element // in Backends.waiting; nil once it is established
}

// Backends has the subscriptions at this router, and copies their filters to all peers.
//
// A subscription waits until the peers have acknowledged its filter, and is established from then on. Only an
// established one is interrupted, because no message was promised to the others.
type Backends struct {
	index[*Subscription]

	Cuts *Cuts

	members *ownership.Members
	peers   publish.Peers
	seq     uint64            // of the last change of the filters; it begins at 1
	acked   map[string]uint64 // the last change that each link has acknowledged; 0 before the first
	waiting list.List         // the subscriptions that are not established, by ascending seq

	// departures.go uses these fields to check that all messages of a leaving router have arrived.
	processes map[string]process // the other routers
	unproved  map[string]uint64  // the cut that each leaving router has yet to pass on
}

// NewBackends returns an empty set.
func NewBackends(m *ownership.Members, o *ownership.Owners, p publish.Peers) *Backends {
	return &Backends{
		Cuts: newCuts(m, o, p), members: m, peers: p,
		seq: 1, acked: map[string]uint64{},
		processes: map[string]process{}, unproved: map[string]uint64{},
	}
}

// Len returns the number of subscriptions.
func (bs *Backends) Len() int { return bs.size }

// Matches reports whether a subscription matches a topic.
func (bs *Backends) Matches(topic string) (matches bool) {
	bs.match(topic, func(*Subscription) { matches = true })
	return matches
}

// Deliver sends b, which a router has ordered, to the matching subscriptions.
func (bs *Backends) Deliver(from string, b *meshv1.Broadcast) (receivers, dropped int) {
	bs.match(b.GetTopic(), func(s *Subscription) {
		if !s.gate.admits(from) {
			return
		}
		if bs.mayHaveSkipped(from) {
			bs.interrupt(s.filter, s)
		}

		receivers++
		queued := s.sink.Deliver(b)
		if !queued {
			dropped++
		}
	})
	return receivers, dropped
}

// mayHaveSkipped reports whether a peer that delivers may have ordered earlier messages without the filters. Its
// acknowledgement will say so, but that travels on the other stream, and its deliveries can overtake it.
func (bs *Backends) mayHaveSkipped(from string) bool {
	return bs.acked[from] == 0 && bs.peers[from].Hello != nil
}

// Announce sends a position to the matching subscriptions, see [Sink.Announce].
func (bs *Backends) Announce(topic string, at channel.Position) {
	bs.match(topic, func(s *Subscription) { s.sink.Announce(topic, at) })
}

// Subscribe adds a subscription.
func (bs *Backends) Subscribe(f Filter, sink Sink) *Subscription {
	s := &Subscription{filter: f, sink: sink, gate: sink.Gate()}
	s.gate.cuts, s.gate.sink = bs.Cuts, sink

	first := bs.add(f, s)
	if first {
		topics, prefixes := f.names()
		bs.change(&meshv1.Subscriptions{Topics: topics, Prefixes: prefixes})
	}
	s.seq, s.place = bs.seq, bs.waiting.PushBack(s)
	return s
}

// Unsubscribe removes a subscription.
func (bs *Backends) Unsubscribe(s *Subscription) {
	if s.place != nil {
		bs.waiting.Remove(s.place)
	}
	s.gate.forget()

	last := bs.remove(s.filter, s)
	if last {
		topics, prefixes := s.filter.names()
		bs.change(&meshv1.Subscriptions{RemovedTopics: topics, RemovedPrefixes: prefixes})
	}
}

// change sends a numbered change to every peer.
func (bs *Backends) change(m *meshv1.Subscriptions) {
	bs.seq++
	m.Seq, m.Change = bs.seq, true
	bs.peers.SendAll(&meshv1.PeerRequest{Subscriptions: m})
}

// LinkUp sends all filters over a new link. Only the last message has a seq, so that the peer
// acknowledges all of them together.
func (bs *Backends) LinkUp(id string) {
	bs.meet(id)
	bs.giveUpProof(id) // the cut may have been lost with the previous link

	var topics []string
	for _, table := range &bs.topics {
		topics = slices.AppendSeq(topics, maps.Keys(table))
	}

	messages := []*meshv1.Subscriptions{{}} // a message without Change deletes the earlier filters
	for chunk := range slices.Chunk(topics, maxNames) {
		messages = append(messages, &meshv1.Subscriptions{Change: true, Topics: chunk})
	}
	for chunk := range slices.Chunk(slices.Collect(maps.Keys(bs.prefixes)), maxNames) {
		messages = append(messages, &meshv1.Subscriptions{Change: true, Prefixes: chunk})
	}
	messages[len(messages)-1].Seq = bs.seq

	for _, m := range messages {
		bs.peers.Send(id, &meshv1.PeerRequest{Subscriptions: m})
	}
}

// LinkDown forgets the acknowledgements of a link.
func (bs *Backends) LinkDown(id string) { delete(bs.acked, id) }

// Acknowledged records that a peer has all changes up to seq. served is set if the peer says that it was past
// joining when it received them; gossip can report that late. A leaving peer is left to [Backends.FollowMembers].
func (bs *Backends) Acknowledged(id string, seq uint64, served bool) {
	if bs.acked[id] == 0 && served && bs.processes[id].stage != stageLeaving {
		bs.Interrupt() // the peer may have ordered messages without the filters
	}
	bs.acked[id] = max(bs.acked[id], seq)
}

// Establish reports subscriptions as established when all reachable routers have them and
// can deliver to this router. A router can deliver when it has reported its edges here. While
// this router is joining, it may not know all routers yet.
//
// A suspect counts as reachable once it has a link. Its first acknowledgement on that link can interrupt all
// established subscriptions (see [Backends.Acknowledged]), so new ones wait for it.
func (bs *Backends) Establish() {
	if bs.waiting.Len() == 0 || bs.members.Self() == ownership.StateJoining {
		return
	}

	known, suspects := bs.seq, bs.members.Suspects()
	for id := range bs.members.Others() {
		unreachable := slices.Contains(suspects, id) && bs.peers[id].Link == nil
		if unreachable {
			continue
		}
		if bs.peers[id].Edges == nil {
			return
		}
		known = min(known, bs.acked[id])
	}

	for bs.waiting.Len() > 0 {
		s, _ := bs.waiting.Front().Value.(*Subscription)
		if s.seq > known {
			return
		}

		bs.waiting.Remove(s.place)
		s.place = nil
		s.sink.Established()
	}
}

// Interrupt reports to all established subscriptions that messages may be missing.
func (bs *Backends) Interrupt() {
	visit(bs.prefixes, true, bs.interrupt)
	for _, table := range &bs.topics {
		visit(table, false, bs.interrupt)
	}
}

// Doubt reports that a router which is not connected may have accepted messages of any topic. It ends the
// subscriptions, except for those that name a topic whose log has these messages.
func (bs *Backends) Doubt(logged func(topic string) bool, cause string) {
	interrupt := func(_ Filter, s *Subscription) {
		if s.place == nil {
			s.sink.InterruptedBy(cause)
		}
	}

	report := reportPossibleLoss(logged, interrupt)
	visit(bs.prefixes, true, report)
	for _, table := range &bs.topics {
		visit(table, false, report)
	}
}

// reportPossibleLoss returns a function that lets a subscription read its log, or else interrupts it.
func reportPossibleLoss(
	logged func(topic string) bool, interrupt func(Filter, *Subscription),
) func(Filter, *Subscription) {
	return func(f Filter, s *Subscription) {
		if !f.Prefix && logged(f.Name) {
			s.sink.Announce(f.Name, channel.Position{})
		} else {
			interrupt(f, s)
		}
	}
}

func (bs *Backends) interrupt(_ Filter, s *Subscription) {
	if s.place == nil {
		s.sink.Interrupted()
	}
}
