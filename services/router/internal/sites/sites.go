// Package sites passes publishes between a router and other sites, and decides when the
// histories of this site may lack one of them.
//
// A router receives all topics from before it is ready until it stops. A gap is the only way
// in which it misses a publish, and [Sites.Interrupted] handles each one: a broken subscription
// or a missing number (package bridge), a sender that ends without a last status (senders.go),
// and a publish that this site refuses or receives out of order. handover.go extends this to
// histories that move, and store.go to histories in Redis. erase.go keeps erased messages from arriving late.
// docs/decisions/0022-sites.md has the reasons.
//
// A group is one of the [ring.Groups] sets of topics, each with its own subscription at the bridge. A sender is a
// router of any site. It sends a status every second, and receives its own like those of the others (status.go).
package sites

import (
	"context"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/ring"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

const tickInterval = 250 * time.Millisecond

// Bridge carries messages to the other sites.
type Bridge interface {
	Send(group int, item *meshv1.SiteItem)
	SendLoss(group int)
	SendFence(f *meshv1.SiteFence)
	Drop(topic string)
	Yield()
	Problem() string
	Warn(f *adminv1.Finding)
}

// Router orders and delivers publishes.
type Router interface {
	// OwnedLately reports whether the router owns a topic, or did so some seconds ago.
	OwnedLately(topic string) bool
	// Order handles a publish of another site. After a failure, it calls [Sites.Refused].
	Order(p *meshv1.Publish)
	// SiteInterrupted ends the histories of a group in memory, reads their positions from a
	// store, and ends the subscriptions of backends that have no history to read.
	SiteInterrupted(group int)
}

// Members lists the processes of this site.
type Members interface {
	Self() cluster.Member
	Members() []cluster.Member
}

// Store is the part of [history.Store] that sites need.
type Store interface {
	Identity() string
	Invalidate(ctx context.Context, match func(topic string) bool) error
}

// Config has the dependencies of [Sites].
type Config struct {
	Site    string
	Members Members
	Bridge  Bridge
	Router  Router
	Store   Store // nil for histories in memory
	Log     *slog.Logger

	HasHistory func(topic string) bool
	Rules      func() string // see [meshv1.SiteStatus]
}

// Sites is the state of one router. All methods may be called concurrently.
type Sites struct {
	c      Config
	self   name
	keys   atomic.Uint64 // numbers the keys that Send makes
	fences atomic.Uint64 // numbers the fences of erase.go
	groups [ring.Groups]group
	stored stored

	mu         sync.Mutex // guards the fields below; never held during a call of the router
	senders    senders
	subscribed [ring.Groups]time.Time // when the latest subscription of each group began
	reached    time.Time              // when this router sent the latest status that has returned to it
}

// Process returns the name of a process in messages between sites.
func Process(m cluster.Member) string { return m.ID + "/" + strconv.FormatUint(m.Incarnation, 10) }

// New returns the state of a router that has not received anything yet.
func New(c Config) *Sites {
	s := &Sites{c: c, self: name{c.Site, Process(c.Members.Self())}, senders: senders{}, stored: stored{others: map[string]struct{}{}}}
	bytes := &atomic.Int64{}
	for i := range s.groups {
		s.groups[i].bytes = bytes
	}
	return s
}

// Send sends a publish of this site. Receivers recognize a repetition by its key.
func (s *Sites) Send(group int, p *meshv1.Publish) {
	if len(p.GetKey()) == 0 {
		p.Key = []byte(s.self.site + "/" + s.self.process + "/" + strconv.FormatUint(s.keys.Add(1), 10))
	}

	s.c.Bridge.Send(group, &meshv1.SiteItem{Item: &meshv1.SiteItem_Publish{Publish: p}})
}

// Missed reports to the other sites that a history may have a message that was not sent.
func (s *Sites) Missed(topic string) { s.c.Bridge.SendLoss(ring.Group(topic)) }

// Interests returns all groups. The topics of a router are spread over all of them.
func (*Sites) Interests() (all [ring.Groups]bool) {
	for i := range all {
		all[i] = true
	}
	return all
}

// Subscribed records the beginning of a subscription.
func (s *Sites) Subscribed(group int) {
	now := time.Now()
	s.mu.Lock()
	first := s.subscribed[group].IsZero()
	s.subscribed[group] = now
	if group == 0 { // it also carries the statuses, so the silence of senders counts only from now
		s.senders.restart(now)
	}
	s.mu.Unlock()

	if first && s.c.Members.Self().State != cluster.StateJoining { // the router has served without this group
		s.Interrupted(group)
	}
}

// Receive handles the publishes of another site, and the fences behind them.
func (s *Sites) Receive(m *meshv1.SiteMessage) {
	if s.overtakenByFence(m) {
		return
	}

	for _, item := range m.GetItems() {
		if p := item.GetPublish(); p != nil {
			p.Site = m.GetSite()
			s.receive(p, m)
		}
	}

	for _, f := range m.GetFences() {
		s.receiveFence(f, m)
	}
}

// Refused records a gap. The router may hold its locks during this call, so Run notifies it with the next tick.
func (s *Sites) Refused(group int) {
	s.groups[group].interrupt(time.Now())
	s.stored.noteGap(group)
	s.groups[group].refused.Store(true)
}

// Interrupted handles a gap, after the publishes were lost.
func (s *Sites) Interrupted(group int) {
	s.groups[group].interrupt(time.Now())
	s.stored.noteGap(group)
	s.c.Router.SiteInterrupted(group)
}

// Run handles timeouts until ctx ends.
func (s *Sites) Run(ctx context.Context) error {
	for range wait.Ticks(ctx, tickInterval) {
		now := time.Now()
		s.expireSenders(now)

		refused := 0
		for i := range s.groups {
			g := &s.groups[i]
			wasRefused := g.refused.Swap(false)
			if wasRefused {
				refused++
				s.Interrupted(i)
			}
			s.orderSkipped(g)
			g.expire(now)
		}

		if refused > 0 {
			s.c.Log.WarnContext(ctx, "messages of another site came out of order or could not be stored, clients may have to reload", "topic_groups", refused)
		}
		s.invalidate(ctx)
	}
	return nil
}
