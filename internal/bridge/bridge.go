// Package bridge connects the processes of this site with those of other sites through Redis
// or Valkey, for networks in which they cannot reach each other.
//
// Each group of topics has one channel for sharded publish/subscribe. A process publishes what
// its site sends, and subscribes to the groups that it needs. The messages of a sender are
// numbered, so that receivers notice when one is lost.
package bridge

import (
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"

	"go.opentelemetry.io/otel/metric"

	"github.com/skein-mesh/skein/internal/redis"
	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/internal/tlsfiles"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

const (
	// format is the version of the messages.
	format = 2
	// statusGroup carries the status of each [Reporter].
	statusGroup = 0
)

// Options of a process.
type Options struct {
	Site   string `conf:"site" usage:"name of this site: the processes that reach each other. Set it together with bridge if there are other sites"`
	Bridge string `conf:"bridge" usage:"Redis or Valkey server, version 7 or later, through which sites exchange messages and online users: redis://host:6379/0, rediss:// with TLS, redis+sentinel://host:26379/master/0 or redis+cluster://host:6379"`
	Fleet  string `conf:"redis-fleet" usage:"name that separates the keys and channels of this fleet from those of other fleets in the same Redis; use the same name in all sites. Changing it begins new histories"`
}

var fleetName = regexp.MustCompile(`^[\w.-]{0,64}$`)

// Validate returns all errors in s.
func (s Options) Validate() error {
	if !fleetName.MatchString(s.Fleet) {
		return fmt.Errorf("redis-fleet: invalid name %q: use at most 64 letters, digits, dots, hyphens and underscores", s.Fleet)
	}
	if (s.Site == "") != (s.Bridge == "") {
		return errors.New("site and bridge: set both, or none of them")
	}
	if s.Bridge == "" {
		return nil
	}
	if _, err := redis.Options(s.Bridge); err != nil {
		return fmt.Errorf("bridge: %w", err)
	}
	return nil
}

// Config of a bridge.
type Config struct {
	Options
	Service string // services of the same name exchange messages
	Process string // id and incarnation of this process
	Log     *slog.Logger
	Meter   metric.Meter
	Dialer  redis.Dialer // nil for TCP
}

// Receiver receives what other sites send. Its methods are called from several goroutines.
type Receiver interface {
	// Receive handles the items of a message.
	Receive(m *meshv1.SiteMessage)
	// Subscribed is called when the bridge begins to receive a group.
	Subscribed(group int)
	// Interrupted is called after items of a group may have been lost.
	Interrupted(group int)
	// Interests returns the groups to receive. The bridge receives them until it stops.
	Interests() [ring.Groups]bool
}

// Reporter is a [Receiver] that exchanges a status with the processes of all sites, including
// its own. It must be interested in group 0.
type Reporter interface {
	// Status is called every second. last is true if the process stops and has sent everything.
	Status(last bool) *meshv1.SiteStatus
	// ReceiveStatus returns true to send the own status immediately.
	ReceiveStatus(m *meshv1.SiteMessage) (respond bool)
}

// Bridge exchanges messages with other sites. All methods may be called concurrently.
type Bridge struct {
	config   Config
	server   *redis.Server
	hosts    string
	database uint32

	sendQueue sendQueue
	groups    [ring.Groups]group
	statusDue atomic.Bool   // the session should send a status; receiver.go sets it too
	yield     atomic.Bool   // set by [Bridge.Yield] until the session has delayed a batch
	wake      chan struct{} // wakes the session; capacity one
	health    health
	counts    counts
}

// group is the subscription of one group of topics.
//
// wanted is set when this process first needs the group, and is never cleared. receiver.go sets receives when Redis
// confirms the subscription, and clears it when the subscription ends. If missed is set, the next confirmation reports
// an interruption before it sets receives.
type group struct {
	wanted, receives atomic.Bool
	missed           atomic.Bool // it was wanted, but not received
}

// New returns a bridge, or nil if there is only one site.
func New(c Config) (*Bridge, error) {
	if c.Bridge == "" {
		return nil, nil
	}

	server, options, err := redis.NewServer(c.Bridge, c.Log)
	if err != nil {
		return nil, fmt.Errorf("bridge: %w", err)
	}

	b := &Bridge{config: c, server: server, hosts: strings.Join(options.InitAddress, ", "), wake: make(chan struct{}, 1)}
	b.sendQueue.load.Limit = maxQueued
	b.database = uint32(options.SelectDB) //nolint:gosec // never negative
	return b, b.observe(c.Meter)
}

// Certificates describes the certificate files for the connection to Redis.
func (b *Bridge) Certificates() []tlsfiles.Expiry { return b.server.Certificates() }

// channel returns the name of a group in Redis. Without the option redis-fleet, the name is the same in all releases.
func (b *Bridge) channel(group int) string {
	name := "skein-" + b.config.Service + ":"
	if b.config.Fleet != "" {
		name += fmt.Sprintf("%s:%d:", b.config.Fleet, b.database)
	}
	return name + strconv.Itoa(group)
}

// Send queues an item about a group of topics. Items of a group keep their order. The item must
// not change afterwards. Send does not block.
func (b *Bridge) Send(group int, item *meshv1.SiteItem) {
	queued := b.sendQueue.add(group, item)
	if !queued {
		b.counts.dropped.Add(1)
		b.Warn(steps.LimitFinding(steps.SiteQueue, ""))
	}
	wait.Wake(b.wake)
}

// Admits returns false if Redis is too slow for the items of this process, and the topic of m is a cause.
func (b *Bridge) Admits(m *meshv1.Broadcast) bool {
	return b.sendQueue.load.Admits(m.GetTopic(), itemBytes+len(m.GetPayload()))
}

// SendLoss reports to the other sites that they may have missed an item of a group.
func (b *Bridge) SendLoss(group int) {
	b.sendQueue.noteLoss(group)
	wait.Wake(b.wake)
}

// SendFence queues a fence behind the items of its group, which must be valid. Unlike an item, a fence can be lost
// without a report, and a later one of the same router replaces it.
func (b *Bridge) SendFence(f *meshv1.SiteFence) {
	b.sendQueue.addFence(f)
	wait.Wake(b.wake)
}

// Drop removes the publishes of a topic that still wait. If there are any, it reports their loss to the other sites.
func (b *Bridge) Drop(topic string) { b.sendQueue.drop(topic) }

// Yield delays the next items by a little more than two round trips, so that the items that another process of this
// site has already queued arrive first.
func (b *Bridge) Yield() { b.yield.Store(true) }

// Receives reports whether this process receives the items of a group. The first call for a group also requests its
// subscription. While the other sites are unreachable, the result is true.
func (b *Bridge) Receives(group int) bool {
	g := &b.groups[group]
	wasWanted := g.wanted.Swap(true)
	if !wasWanted {
		wait.Wake(b.wake)
	}
	return g.receives.Load() || b.Problem() != ""
}
