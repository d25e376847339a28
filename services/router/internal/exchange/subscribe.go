package exchange

import (
	"fmt"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/fanout"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

// MaxSubscriptions is the maximum number of backend subscriptions of one router. It is
// limited because every other router stores them, too.
const MaxSubscriptions = 100_000

// ErrSubscriptions rejects a subscription above [MaxSubscriptions].
var ErrSubscriptions = fmt.Errorf(
	"this router has %d subscriptions, the maximum; use another router or subscribe to a prefix", MaxSubscriptions)

// Subscribe adds a backend's subscription.
func (x *Exchange) Subscribe(f fanout.Filter, sink fanout.Sink) (*fanout.Subscription, error) {
	x.begin()
	defer x.commit()

	if x.audience.Backends.Len() >= MaxSubscriptions {
		return nil, ErrSubscriptions
	}
	return x.audience.Backends.Subscribe(f, sink), nil
}

// Unsubscribe removes a subscription. No method of its sink is called afterwards.
func (x *Exchange) Unsubscribe(s *fanout.Subscription) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.audience.Backends.Unsubscribe(s)
}

// SubscriptionsDone handles the acknowledgement of subscriptions. served is false if the peer was still joining.
func (x *Exchange) SubscriptionsDone(id string, link publish.Link, seq uint64, served bool) {
	x.begin()
	defer x.commit()
	if x.peers[id].Link == link {
		x.audience.Backends.Acknowledged(id, seq, served)
	}
}

// DeliverFrom delivers a broadcast that a peer ordered to the backends of this router.
func (x *Exchange) DeliverFrom(in *Inbound, b *meshv1.Broadcast) {
	group := ring.Group(b.GetTopic())
	x.inGroup(group, func() {
		if b.GetEvent() == "" { // it is no message, but an announcement about the topic's history
			x.audience.Backends.Announce(b.GetTopic(), channel.Position{Epoch: b.GetEpoch(), Offset: b.GetOffset()})
			return
		}

		_, dropped := x.audience.Backends.Deliver(in.id, b)
		x.groups[group].delivered.FullBackends += dropped
	})
}
