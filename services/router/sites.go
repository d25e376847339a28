package router

import (
	"strconv"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/pkg/bridge"
	"github.com/skein-mesh/skein/pkg/cluster"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/exchange"
)

// sites connects the exchange with the bridge to other sites. It implements
// [exchange.Bridge] and [bridge.Receiver].
type sites struct {
	*bridge.Bridge
	*exchange.Exchange // set before Run

	process string        // id and incarnation
	number  atomic.Uint64 // of publishes without a key
}

// newSites returns nil if there is only one site.
func newSites(o bridge.Options, self cluster.Member, deps Deps) (*sites, error) {
	tel := deps.Telemetry
	s := &sites{process: self.ID + "/" + strconv.FormatUint(self.Incarnation, 10)}
	var err error
	s.Bridge, err = bridge.New(bridge.Config{Options: o, Service: "site", Process: s.process, Log: tel.Log, Meter: tel.Meter, Dialer: deps.redisDialer()})
	if err != nil || s.Bridge == nil {
		return nil, err
	}
	return s, nil
}

// newExchange returns an exchange, and its connection to other sites.
func newExchange(cfg Config, deps Deps, o exchange.Options) (*exchange.Exchange, *sites, error) {
	self, tel := deps.Membership.Self(), deps.Telemetry
	s, err := newSites(cfg.Options, self, deps)
	if err != nil {
		return nil, nil, err
	}
	o.ID, o.Now, o.BufferBytes, o.Suspended, o.Trace, o.Store = self.ID, time.Now, int(cfg.BufferBytes), suspended, spans{tel.Tracer}, deps.Histories
	if s == nil {
		return exchange.New(o), nil, nil
	}
	o.Bridge = s
	s.Exchange = exchange.New(o)
	return s.Exchange, s, nil
}

// Send implements [exchange.Bridge].
func (s *sites) Send(group int, p *meshv1.Publish) {
	if len(p.GetKey()) == 0 {
		p.Key = []byte(s.process + "/" + strconv.FormatUint(s.number.Add(1), 10))
	}
	s.Bridge.Send(group, &meshv1.SiteItem{Item: &meshv1.SiteItem_Publish{Publish: p}})
}

// Receive implements [bridge.Receiver].
func (s *sites) Receive(m *meshv1.SiteMessage) {
	for _, item := range m.GetItems() {
		if p := item.GetPublish(); p != nil {
			p.Site = m.GetSite()
			s.PublishFromSite(p)
		}
	}
}

// Subscribed implements [bridge.Receiver].
func (*sites) Subscribed(int) {}

// Interrupted implements [bridge.Receiver].
func (s *sites) Interrupted(group int) { s.SiteInterrupted(group) }
