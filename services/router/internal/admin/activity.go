package admin

import (
	"cmp"
	"slices"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// maxListed is the maximum number of queues and of topics in a description of a router.
const maxListed = 20

// activity returns what this router did.
func (s *Server) activity() *fleetv1.RouterActivity {
	a := &fleetv1.RouterActivity{Topics: uint64(max(s.exchange.OwnTopics(), 0)), PublishRate: new(s.exchange.Traffic.Rate())}
	for _, queued := range []map[string]int{s.edges.Queued(), s.peers.Queued()} {
		for receiver, bytes := range queued {
			if bytes > 0 {
				a.Queues = append(a.Queues, &fleetv1.ReceiverQueue{Receiver: receiver, Bytes: uint64(max(bytes, 0))})
			}
		}
	}

	slices.SortFunc(a.GetQueues(), func(a, b *fleetv1.ReceiverQueue) int {
		return cmp.Or(cmp.Compare(b.GetBytes(), a.GetBytes()), cmp.Compare(a.GetReceiver(), b.GetReceiver()))
	})
	a.Queues = a.GetQueues()[:min(len(a.GetQueues()), maxListed)]

	for _, t := range s.exchange.Traffic.Busiest(maxListed) {
		a.BusiestTopics = append(a.BusiestTopics, &fleetv1.BusyTopic{Topic: t.Topic, Messages: t.Messages, Deliveries: t.Deliveries})
	}
	return a
}
