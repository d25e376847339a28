package exchange

import (
	"cmp"
	"slices"

	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/fanout"
)

// Drop is the reason for a lost broadcast or a rejected publish.
type Drop int

// Reasons for drops.
const (
	DropEdgeQueueFull       Drop = iota // an edge is too slow and misses a broadcast
	DropPeerQueueFull                   // a router is too slow: a publish is rejected, or its backends miss a broadcast
	DropSubscriberQueueFull             // a backend is too slow, and its subscription ends
	DropBufferFull                      // the buffer is full, and a publish is rejected
	DropNoOwner                         // no owner was reachable in time, and a publish is rejected
	Drops
)

// String returns the reason as a metric label.
func (d Drop) String() string {
	return [...]string{"edge_queue_full", "peer_queue_full", "subscriber_queue_full", "buffer_full", "no_owner"}[d]
}

// String returns the source as a metric label.
func (s Source) String() string { return [...]string{"edge", "backend", "peer", "site"}[s] }

// Stats has totals since the start, and current numbers.
type Stats struct {
	Publishes     [sources]uint64
	Interests     uint64 // deliveries to edges with interest in the topic
	Floods        uint64 // deliveries to edges whose interest in the topic was not known
	Registrations uint64 // topics that edges have registered
	Subscriptions uint64 // deliveries to peers and backends
	Forwards      uint64
	Buffered      uint64 // publishes that were buffered, including Parked
	Parked        uint64 // forwarded publishes that arrived at a router that did not own the topic
	Views         uint64 // number of adopted views
	Congested     uint64 // publishes that were rejected, because their receivers are too slow
	Drops         [Drops]uint64

	Epochs        uint64 // number of histories that began
	LostHistories uint64 // histories that were discarded, so that their subscribers refetch
	Evicted       uint64 // messages that were removed early, because the histories reached their memory limit

	Routers       int // ready routers in the view
	Edges         int // attached edges
	EdgeInterests int // interest entries of attached edges
	BufferedBytes int
	Outstanding   int // topics with buffered publishes or unacknowledged forwards

	Histories    int
	HistoryBytes int
}

// Stats returns the current numbers.
func (x *Exchange) Stats() Stats {
	x.mu.Lock()
	defer x.mu.Unlock()

	routed := &x.routes.Counts
	logs := x.logs.Stats()
	s := Stats{
		Forwards:      routed.Forwards.Load(),
		Buffered:      routed.Buffered.Load(),
		Parked:        routed.Parked.Load(),
		Views:         x.owners.Views,
		Routers:       len(x.owners.Ring.Members()),
		BufferedBytes: x.budget.Used(),
		Outstanding:   x.routes.Topics(),
		Epochs:        logs.Epochs,
		LostHistories: logs.Lost,
		Evicted:       logs.Evicted,
		Histories:     logs.Logs,
		HistoryBytes:  logs.Bytes,
	}

	var delivered fanout.Count
	for _, g := range slices.Compact(slices.Clone(x.groups[:])) { // without Parallel, they are all the same
		delivered.Add(g.delivered)
		s.Congested += g.rejected
		s.Registrations += g.registered
		for from, n := range g.publishes {
			s.Publishes[from] += n
		}
	}

	unsigned := func(n int) uint64 { return uint64(n) } //nolint:gosec // a count
	s.Interests = unsigned(delivered.Interests)
	s.Floods = unsigned(delivered.Floods)
	s.Subscriptions = unsigned(delivered.Subscriptions)
	s.Drops = [Drops]uint64{
		DropEdgeQueueFull:       unsigned(delivered.FullEdges),
		DropPeerQueueFull:       unsigned(delivered.FullRouters) + routed.LinkFull.Load(),
		DropSubscriberQueueFull: unsigned(delivered.FullBackends),
		DropBufferFull:          x.budget.Refused(),
		DropNoOwner:             routed.NoOwner.Load(),
	}

	for id := range x.audience.Edges.Attached() {
		s.Edges++
		s.EdgeInterests += x.audience.Edges.Get(id).Topics()
	}
	return s
}

// EdgeInfo is one attached edge.
type EdgeInfo struct {
	Hello     *meshv1.Hello
	Connected bool // false if its stream broke less than [fanout.KeepTime] ago
	Synced    bool
	Interests int
}

// Edges returns the attached edges, sorted by id.
func (x *Exchange) Edges() []EdgeInfo {
	x.mu.RLock()
	defer x.mu.RUnlock()

	list := []EdgeInfo{}
	for _, e := range x.audience.Edges.All() {
		if !e.Away {
			list = append(list, EdgeInfo{Hello: e.Hello, Connected: e.Lost.IsZero(), Synced: e.Synced, Interests: e.Topics()})
		}
	}
	return list
}

// Reason is the reason why a receiver gets a message.
type Reason int

// Reasons for receivers.
const (
	ReasonInterest Reason = iota
	ReasonFlood
	ReasonSubscription
)

// Receiver is an edge or a router that receives a message.
type Receiver struct {
	ID     string
	Reason Reason
}

// TopicInfo describes a topic from the view of this router.
type TopicInfo struct {
	Owner     string // in the view of this router
	View      uint64
	Receivers []Receiver // of a message that this router orders now, sorted by id
}

// Topic returns the owner of a topic and the receivers of its messages.
func (x *Exchange) Topic(topic string) TopicInfo {
	x.mu.Lock()
	defer x.mu.Unlock()

	info := TopicInfo{Owner: x.owners.Ring.Owner(topic), View: x.owners.Ring.Hash()}
	add := func(id string, r Reason) { info.Receivers = append(info.Receivers, Receiver{id, r}) }

	interested := slices.Collect(x.audience.Edges.Interests.Of(topic))
	for _, e := range x.audience.Edges.All() {
		switch {
		case e.Away:
		case x.audience.Edges.Floods(e, topic):
			add(e.Hello.GetId(), ReasonFlood)
		case slices.Contains(interested, e):
			add(e.Hello.GetId(), ReasonInterest)
		}
	}

	for _, id := range x.audience.Routers.Matching(nil, topic) {
		add(id, ReasonSubscription)
	}
	if x.audience.Backends.Matches(topic) {
		add(x.opts.ID, ReasonSubscription)
	}

	slices.SortStableFunc(info.Receivers, func(a, b Receiver) int { return cmp.Compare(a.ID, b.ID) })
	return info
}

// Topics returns topics with this prefix that have interest from attached edges on this
// router. It returns the first limit topics after the given one in byte order, and whether
// there are more. Topics locks only one group at a time, so it may miss concurrent changes.
func (x *Exchange) Topics(prefix, after string, limit int) (first []string, more bool) {
	for group := range ring.Groups {
		x.inGroup(group, func() {
			for topic := range x.audience.Edges.Interests.InOrder(group, prefix, after) {
				place, _ := slices.BinarySearch(first, topic)
				first = slices.Insert(first, place, topic)
				if len(first) > limit {
					first, more = first[:limit], true
				}
				if place == limit { // the further topics of the group are beyond the page too
					break
				}
			}
		})
	}
	return first, more
}

// OwnTopics returns the number of topics with interest that belong to this router. After a
// change of the view, it includes earlier topics for a moment.
func (x *Exchange) OwnTopics() (topics int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for group := range ring.Groups {
		topics += x.audience.Edges.Interests.Len(group)
	}
	return topics
}
