package exchange

import (
	"context"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/fanout"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
	"github.com/skein-mesh/skein/services/router/internal/publish"
	"github.com/skein-mesh/skein/services/router/internal/route"
	"github.com/skein-mesh/skein/services/router/internal/topiclog"
)

// Histories reads and clears the histories of this router, and changes their rules. Each linked peer knows the current
// rules: from the hello of the link, or from a later message on it.
type Histories struct {
	*locks
	opts    *Options
	logs    *topiclog.Logs
	members *ownership.Members
	owners  *ownership.Owners
	peers   publish.Peers
	routes  *route.Table
	fences  *ownership.Fences
	edges   *fanout.Edges

	reloaded bool // the rules have changed since the start
}

// Read returns messages of a topic. If another router owns the topic, it returns the id
// of that router. If the owner or its history is not known yet, all results are empty, and the
// caller tries again. An error is that of the store.
func (h *Histories) Read(
	ctx context.Context, req *meshv1.ReadHistoryRequest,
) (page *meshv1.ReadHistoryResponse, owner string, err error) {
	var read topiclog.Reader
	h.inGroup(ring.Group(req.GetTopic()), func() {
		owner = h.owners.Ring.Owner(req.GetTopic())
		read = h.logs.Read(req)
	})
	if owner != h.opts.ID {
		return nil, owner, nil
	}

	// The read may wait for the store, so it runs without a lock.
	if read != nil {
		page, err = read(ctx)
	}
	return page, "", err
}

// Reload replaces History and HistoryRules of [Options]. All streams continue, and so do the
// histories of the topics that still have one.
func (h *Histories) Reload(limits func(topic string) *namespace.History, rules *meshv1.HistoryRules) {
	h.begin()
	defer h.commit()

	changed := h.logs.Reload(limits, rules)
	if changed {
		h.reloaded = true
		h.peers.SendAll(rulesOf(rules))
	}
}

// rulesOf returns the message that replaces the rules in the hello of a stream.
func rulesOf(rules *meshv1.HistoryRules) *meshv1.PeerRequest {
	return &meshv1.PeerRequest{Hello: &meshv1.Hello{Histories: rules}}
}

// OwnerAgrees reports whether this router owns a topic, and whether the owner keeps the same histories as this router.
func (h *Histories) OwnerAgrees(topic string) (own, agrees bool) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.owners.Owns(topic), h.logs.OwnerAgrees(topic)
}

// RulesAgree reports whether all routers that gossip lists are connected, and keep the same histories as this one.
func (h *Histories) RulesAgree() bool {
	h.mu.RLock()
	defer h.mu.RUnlock()

	for id := range h.members.Others() {
		if h.peers[id].Hello.GetHistories().GetTopics() != h.logs.Rules().GetTopics() {
			return false
		}
	}
	return true
}

// Rules returns the current rules, for the hello of a stream.
func (h *Histories) Rules() *meshv1.HistoryRules {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.logs.Rules()
}

// Appends reports whether a publish of a matching topic may still reach the store.
func (h *Histories) Appends(matches func(topic string) bool) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.logs.AppendsAny(matches)
}
