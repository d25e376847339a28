package exchange

import (
	"context"

	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// Detach removes an edge that does not reconnect. It can be called repeatedly.
//
// Deprecated: Use [Exchange.StreamLost], after which the edge can continue its stream.
func (x *Exchange) Detach(e *Edge) {
	x.begin()
	defer x.commit()
	x.audience.Edges.Detach(e.edge)
	x.wake()
}

// DeliverFromPeer delivers a broadcast that a peer ordered to the backends of this
// router.
//
// Deprecated: Give the origin of [Exchange.Accept] a method DeliverWith(func(*meshv1.Broadcast)), and call the
// function that it receives. A subscription that moves must know which peer sent a broadcast.
func (x *Exchange) DeliverFromPeer(b *meshv1.Broadcast) { x.deliverFrom("", b) }

// PublishFromSite handles a publish of another site, which needs a key. Several routers
// receive it; only the owner of the topic and its predecessor continue.
//
// Deprecated: Check [Exchange.OwnedLately], and call [Exchange.Publish] with [FromSite], which reports a refusal.
func (x *Exchange) PublishFromSite(m *meshv1.Publish) {
	if x.OwnedLately(m.GetBroadcast().GetTopic()) {
		x.Publish(FromSite, nil, m)
	}
}

// History is [Exchange.ReadHistory] for histories in memory, whose reads neither wait nor fail.
//
// Deprecated: Use [Exchange.ReadHistory].
func (x *Exchange) History(req *meshv1.ReadHistoryRequest) (page *meshv1.ReadHistoryResponse, owner string) {
	page, owner, _ = x.ReadHistory(context.Background(), req) //nolint:forbidigo // the signature has no context
	return page, owner
}

// Interests reports for each group of topics whether this router has subscribers or a history
// of one of its topics.
//
// Deprecated: A router receives all groups from other sites, so a [Bridge] need not select any.
func (x *Exchange) Interests() (groups [ring.Groups]bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for g := range groups {
		groups[g] = x.audience.Needs(g) || x.logs.Needs(g)
	}
	return groups
}
