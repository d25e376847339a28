// Package serf implements [cluster.Membership] with the gossip of HashiCorp serf. Its
// settings detect failures fast enough for routing. It adds encryption and a label that
// separates clusters. It joins the seeds periodically, so that a member finds the fleet
// again even after all members that it knew were replaced.
//
// # Goroutines
//
// Run starts one goroutine that processes the events of serf, one that announces changes, one that joins the seeds,
// one that corrects a guessed address of this member, one that looks for crashes if failure_timeout is raised,
// and one that finds the addresses of the seeds, with those of package seeds. Each seed, each join and a
// leave have a goroutine, too. Run waits for all of them. Serf starts about seventeen goroutines and
// does not wait for them: some end a few seconds after Run has returned, and one never
// ends if Run failed because it could not listen.
package serf

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
	gossip "github.com/hashicorp/serf/serf"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/cluster/seeds"
	"github.com/skein-mesh/skein/internal/failure"
	"github.com/skein-mesh/skein/internal/hostcheck"
	"github.com/skein-mesh/skein/internal/loglimit"
	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/internal/wait"
)

// Config describes a member and its gossip.
type Config struct {
	Settings
	Self cluster.Member // its incarnation must be larger than those of earlier processes with the same id

	Log      *slog.Logger
	Meter    metric.Meter
	Refusals *steps.RefusalLog // counts rejected gossip; nil for none
	// Tracker corrects the address of Self; nil if it is fixed.
	Tracker *cluster.AddressTracker

	// Transport replaces the sockets and the option Gossip in tests.
	Transport memberlist.Transport
	// Seeds replaces Join in tests.
	Seeds seeds.Strategy
	// Resolve returns the addresses of a seed's host; nil uses the resolver of the
	// system.
	Resolve func(ctx context.Context, host string) ([]string, error)

	EdgesHaveKey bool // there is no TLS, so edges authenticate with the gossip key
}

// Serf is a member of a fleet that gossips. Its methods may be called concurrently and
// before Run. Run may be called only once.
//
// It passes through three states:
//
//   - Until Run has created the agent, it knows only itself, and a change of its state is only stored.
//   - While it gossips, it sends each change in its tags.
//   - Once a leave has begun, it sends no more changes. There is at most one leave.
type Serf struct {
	// Static after construction.
	config  Config
	seeds   *seeds.Watcher // nil for none
	changes metric.Int64Counter
	changed chan struct{}
	news    chan struct{} // wakes announce
	review  chan struct{} // wakes watchCrashes
	timeout *failure.Timeout
	created chan struct{} // closed once agent is set
	foreign chan error    // receives the reason why this member must not join the fleet

	joined   atomic.Bool // a seed was reached, or there are no seeds
	idIsFree atomic.Bool // another member has shown that no other role has the id

	list memberlist.Config // without the delegates of serf; set before the seeds are joined

	tags     sync.Mutex // held while tags are sent, so that they are sent in order
	rotating sync.Mutex // held while this member rotates the keys of the fleet

	// mu guards the fields below. No other lock is taken while it is held.
	mu       sync.Mutex
	self     cluster.Member
	agent    *gossip.Serf   // nil until Run created it
	leaving  chan struct{}  // closed when the leave is complete; nil until it begins
	imposter cluster.Member // the latest process that uses the id of this member
	twins    twins
	vanished []cluster.Vanished
	vitals   map[string]*vitals // by name; empty unless failure_timeout is raised, see crashes.go
	joining  []*seed
	onlyTCP  string             // see [cluster.Gossip]
	warnings loglimit.Allowance // of seeds that cannot be reached
	probed   time.Time          // when a member last probed an earlier process at this address
}

var _ cluster.Membership = (*Serf)(nil)

// New returns a membership that does nothing until Run.
func New(c Config) (*Serf, error) {
	settings := c.Settings
	if c.Transport != nil {
		settings.Gossip = "127.0.0.1:0" // not used, but it must be valid
	}
	if err := errors.Join(settings.Validate(), c.Self.Validate()); err != nil {
		return nil, fmt.Errorf("gossip settings: %w", err)
	}
	if len(c.Self.Address) > maxAddressLen {
		return nil, fmt.Errorf("gossip settings: the address of the gRPC server is longer than %d bytes", maxAddressLen)
	}

	if c.Resolve == nil {
		c.Resolve = net.DefaultResolver.LookupHost
	}
	if c.Meter == nil {
		c.Meter = noop.Meter{}
	}

	changes, err := c.Meter.Int64Counter("skein.cluster.changes",
		metric.WithDescription("Changes of members that gossip reported, by kind: joined, updated, left, failed or forgotten."))
	if err != nil {
		return nil, fmt.Errorf("gossip metrics: %w", err)
	}
	watcher, err := c.watchSeeds()
	if err != nil {
		return nil, err
	}

	s := &Serf{
		config:  c,
		seeds:   watcher,
		changes: changes,
		changed: make(chan struct{}, 1),
		news:    make(chan struct{}, 1),
		review:  make(chan struct{}, 1),
		timeout: failure.New(c.FailureTimeout),
		vitals:  map[string]*vitals{},
		created: make(chan struct{}),
		foreign: make(chan error, 1),
		self:    c.Self,
	}
	s.joined.Store(watcher == nil)
	return s, s.observe()
}

// Run gossips until ctx ends, and then leaves the fleet. It fails if the members that it
// finds first have an incompatible version, or if an earlier process of another role has its id.
func (s *Serf) Run(ctx context.Context) error {
	events := make(chan gossip.Event, eventBuffer)
	agent, keys, err := s.create(events)
	if err != nil {
		return fmt.Errorf("start gossip: %w", err)
	}

	following := make(chan struct{})
	stopped := make(chan struct{})
	go func() {
		defer close(following)
		s.follow(context.WithoutCancel(ctx), events, keys, stopped)
	}()

	joinCtx, cancel := context.WithCancel(ctx)
	var joining sync.WaitGroup
	joining.Go(func() { s.joinSeeds(joinCtx, agent) })
	joining.Go(func() { s.announce(joinCtx, agent) })
	joining.Go(func() { s.trackAddress(joinCtx) })
	if s.config.hasRaisedTimeout() {
		joining.Go(func() { s.watchCrashes(joinCtx, agent) })
	}

	var foreign error
	select {
	case <-ctx.Done():
	case foreign = <-s.foreign:
	}

	stopErr := s.stop(context.WithoutCancel(ctx), agent)
	err = errors.Join(foreign, stopErr)
	cancel()
	joining.Wait()
	close(stopped) // serf sends events until it is shut down
	<-following
	return err
}

// fail ends Run, because this member must not be in the fleet.
func (s *Serf) fail(reason error) {
	select {
	case s.foreign <- reason:
	default: // Run has an earlier reason
	}
}

// Self implements [cluster.Membership].
func (s *Serf) Self() cluster.Member {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.self
}

// Changed implements [cluster.Membership].
func (s *Serf) Changed() <-chan struct{} { return s.changed }

// Joined reports whether this member has reached a seed, is a seed itself, or has no
// seeds. Until then, there may be members that it does not know.
func (s *Serf) Joined() bool { return s.joined.Load() }

// GossipAddress returns the address at which other members reach this one, or "" before
// Run.
func (s *Serf) GossipAddress() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.agent == nil {
		return ""
	}
	return address(s.agent.LocalMember())
}

// Gossip implements [cluster.Membership].
func (s *Serf) Gossip() *cluster.Gossip {
	s.mu.Lock()
	defer s.mu.Unlock()
	return &cluster.Gossip{
		Encrypted: s.config.Given(), Loopback: hostcheck.Loopback(s.config.Gossip),
		OnlyTCP: s.onlyTCP, SameID: s.twins.lasting(),
	}
}

// Created returns a channel that is closed when this member starts to gossip.
func (s *Serf) Created() <-chan struct{} { return s.created }

// SetState implements [cluster.Membership]. It returns when the change was sent to some
// members, or after a second. In the second case, the members receive it with the next
// exchange of the full state.
func (s *Serf) SetState(state cluster.State) error {
	return s.change(func(m *cluster.Member) { m.State = state })
}

// change announces a change of this member.
func (s *Serf) change(apply func(*cluster.Member)) error {
	s.tags.Lock()
	defer s.tags.Unlock()

	next := s.Self()
	apply(&next)
	if next == s.Self() {
		return nil
	}
	if err := next.Validate(); err != nil {
		return err
	}

	s.mu.Lock()
	s.self = next
	agent, leaving := s.agent, s.leaving
	s.mu.Unlock()
	wait.Wake(s.changed)

	if agent == nil || leaving != nil {
		return nil
	}
	s.sendTags(agent, next)
	return nil
}

// sendTags gossips the state of this member. The caller holds the lock tags.
func (s *Serf) sendTags(agent *gossip.Serf, self cluster.Member) {
	if err := agent.SetTags(s.config.tagsOf(self)); err != nil {
		s.config.Log.Warn("gossip: new state is sent late", "state", self.State, "error", err)
	}
}

// Leave announces that this member leaves, and waits until the announcement is sent or
// ctx ends. Run continues until its own context ends. A second call waits for the leave
// of the first one.
func (s *Serf) Leave(ctx context.Context) error {
	s.mu.Lock()
	if s.agent == nil {
		s.mu.Unlock()
		return nil
	}

	if s.leaving == nil {
		s.leaving = make(chan struct{})
		agent, done := s.agent, s.leaving
		go func() {
			defer close(done)
			if err := agent.Leave(); err != nil {
				s.config.Log.Warn("gossip: leave", "error", err)
			}
		}()
	}
	leaving := s.leaving
	s.mu.Unlock()

	select {
	case <-leaving:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("leave gossip: %w", ctx.Err())
	}
}

func (s *Serf) create(events chan<- gossip.Event) (*gossip.Serf, keyring, error) {
	s.tags.Lock()
	defer s.tags.Unlock()

	config, err := agentConfig(s.config, s.Self(), events)
	if err != nil {
		return nil, keyring{}, err
	}
	config.MemberlistConfig.Logger = probeLogger(config.Logger, s.noteProbe)
	s.list = *config.MemberlistConfig

	agent, err := gossip.Create(config)
	if err != nil {
		return nil, keyring{}, err
	}

	s.mu.Lock()
	s.agent = agent
	s.mu.Unlock()
	close(s.created)
	wait.Wake(s.changed)

	// A stranger could send the steps of a rotation, and edges would miss them.
	fixed := s.config.Auth.AcceptsStrangers() || s.config.EdgesHaveKey
	return agent, keyring{ring: config.MemberlistConfig.Keyring, file: s.config.GossipKeyFile, fixed: fixed}, nil
}

// stop leaves the fleet and shuts serf down. It waits for the leave, because serf panics
// when it is shut down during a leave.
func (s *Serf) stop(ctx context.Context, agent *gossip.Serf) error {
	ctx, cancel := context.WithTimeout(ctx, leaveTimeout)
	defer cancel()

	err := s.Leave(ctx)
	<-s.leaving

	if shutdown := agent.Shutdown(); shutdown != nil {
		err = errors.Join(err, fmt.Errorf("stop gossip: %w", shutdown))
	}
	return err
}
