package router

import (
	"context"
	"fmt"
	"time"

	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/internal/proc"
	"github.com/skein-mesh/skein/pkg/bridge"
	"github.com/skein-mesh/skein/pkg/lifecycle"
	"github.com/skein-mesh/skein/pkg/ring"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/exchange"
	"github.com/skein-mesh/skein/services/router/internal/fanout"
	"github.com/skein-mesh/skein/services/router/internal/publish"
	"github.com/skein-mesh/skein/services/router/internal/sites"
	"github.com/skein-mesh/skein/services/router/internal/topiclog"
)

// otherSites connects the exchange with the bridge. It implements [sites.Router].
type otherSites struct {
	*exchange.Exchange

	bridge *bridge.Bridge
	state  *sites.Sites
}

var (
	_ bridge.Reporter        = (*sites.Sites)(nil)
	_ publish.RefusalWatcher = (*sites.Sites)(nil)
	_ topiclog.Sites         = (*sites.Sites)(nil)
)

// newExchange returns an exchange, and its connection to other sites if there are any.
func newExchange(cfg Config, deps Deps, o exchange.Options, r *Router) (*exchange.Exchange, *otherSites, error) {
	self, tel := deps.Membership.Self(), deps.Telemetry
	o.ID = self.ID
	o.Now = time.Now
	o.BufferBytes = int(cfg.BufferBytes)
	o.Suspended = proc.Suspended
	if deps.store != nil {
		o.Store = deps.store
	}
	b, err := bridge.New(bridge.Config{Options: cfg.Options, Service: "site", Process: sites.Process(self), Log: tel.Log, Meter: tel.Meter, Dialer: deps.redisDialer()})
	if err != nil {
		return nil, nil, err
	}
	if b == nil {
		return exchange.New(o), nil, nil
	}
	s := &otherSites{bridge: b}
	s.state = sites.New(sites.Config{
		Site: cfg.Site, Members: deps.Membership, Bridge: b, Router: s, Store: deps.invalidator(), Log: tel.Log,
		HasHistory: r.hasHistory, Rules: func() string { return r.settings.Load().summary },
	})
	o.Bridge = struct {
		*sites.Sites
		fanout.Limited
	}{s.state, b}
	s.Exchange = exchange.New(o)
	return s.Exchange, s, nil
}

// Run implements [lifecycle.Component]. The bridge ends last, because it sends the last status.
func (s *otherSites) Run(ctx context.Context) error {
	s.state.AwaitStore()
	return lifecycle.Run(ctx, lifecycle.Func(func(ctx context.Context) error { return s.bridge.Run(ctx, s.state) }), s.state)
}

func (s *otherSites) ready() bool { return s == nil || s.state.Ready() }

// findings describes the mistakes that the doctor of one site cannot see in its own processes. They are notes,
// because a site may be set up or changed before the others.
func (s *otherSites) findings() (all []*adminv1.Finding) {
	if s.state.Alone() {
		all = append(all, checks.UnevenOptions.Finding(checks.Details{
			Subject: "bridge", Text: "the bridge works, but no other site uses it",
			Meaning: "Messages and online users stay in this site.",
			Advice:  "If another site is running, give all sites the same bridge and the same redis-fleet.",
		}))
	}
	for _, site := range s.state.WithOtherRules() {
		all = append(all, checks.UnevenOptions.Finding(checks.Details{
			Subject: "namespaces of " + site,
			Text:    fmt.Sprintf("the routers of site %q have other namespaces than those of this site", site),
			Meaning: "All sites share the topics, so a topic is only as private as in the weakest site. " +
				"Clients can resume only in the sites that give it a history.",
			Advice: "Give all sites the same namespaces. Only handlers, sizes and times may differ.",
		}))
	}
	return all
}

// Order implements [sites.Router].
func (s *otherSites) Order(p *meshv1.Publish) {
	s.Publish(exchange.FromSite, siteOrigin{s.state, ring.Group(p.GetBroadcast().GetTopic())}, p)
}

// siteOrigin receives the outcome of a publish that another site has already acknowledged.
type siteOrigin struct {
	state *sites.Sites
	group int
}

// Done implements [exchange.Origin].
func (o siteOrigin) Done(_ uint64, outcome exchange.Outcome) {
	if outcome.Error != meshv1.PublishError_PUBLISH_ERROR_UNSPECIFIED {
		o.state.Refused(o.group)
	}
}
