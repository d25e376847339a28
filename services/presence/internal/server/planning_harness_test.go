package server_test

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/choice"
	"github.com/skein-mesh/skein/internal/cluster"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/presence/balance"
	"github.com/skein-mesh/skein/services/presence/internal/server"
)

// scripted is a planner whose decisions are set by the test.
type scripted struct {
	// mu guards the fields below.
	mu      sync.Mutex
	made    int // number of terms; all of them use this planner
	samples []balance.Sample
	applied int
	history []*fleetv1.Record
	decide  func(balance.Sample) balance.Decision // nil uses level
}

func (p *scripted) planner() server.Planner {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.made++
	return p
}

func (p *scripted) Step(s balance.Sample) balance.Decision {
	p.mu.Lock()
	p.samples = append(p.samples, s)
	decide := p.decide
	p.mu.Unlock()
	if decide == nil {
		decide = level
	}
	d := decide(s)
	if d.Status == nil {
		d.Status = &fleetv1.Status{Phase: fleetv1.Phase_PHASE_BALANCED, Plan: &fleetv1.Plan{Reason: "scripted"}}
	}
	return d
}

func (p *scripted) Apply() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.applied++
}

func (p *scripted) AfterDrain(balance.Sample, string) *fleetv1.Plan { return &fleetv1.Plan{} }

func (p *scripted) History() []*fleetv1.Record {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.history)
}

func (p *scripted) set(decide func(balance.Sample) balance.Decision) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.decide = decide
}

// ends completes the current run.
func (p *scripted) ends(r *fleetv1.Record) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.history, p.decide = []*fleetv1.Record{r}, nil
}

// counts returns the number of planners and steps.
func (p *scripted) counts() (planners, steps int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.made, len(p.samples)
}

// last returns the sample of the last step.
func (p *scripted) last() balance.Sample {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.samples) == 0 {
		return balance.Sample{}
	}
	return p.samples[len(p.samples)-1]
}

// level moves all connections above 100 away from every edge.
func level(s balance.Sample) balance.Decision {
	hints := map[string]*meshv1.Hint{}
	for _, e := range s.Edges {
		surplus := max(e.GetConnections(), 100) - 100
		hints[e.GetId()] = &meshv1.Hint{Weight: 100, MovedUntil: e.GetMoved() + surplus}
	}
	return balance.Decision{Hints: hints}
}

// network connects instances to each other.
type network struct {
	// Static after construction.
	t       *testing.T
	scripts map[string]*scripted // by id

	// mu guards the fields below.
	mu        sync.Mutex
	members   []cluster.Member
	instances map[string]*instance // by address
}

// join adds members, which may not run yet.
func (n *network) join(ids ...string) (added []cluster.Member) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, id := range ids {
		added = append(added, cluster.Member{
			ID: id, Incarnation: 1, Role: cluster.RolePresence, State: cluster.StateReady, Address: id + ":6000",
		})
	}
	n.members = slices.Concat(n.members, added)
	return added
}

// start starts a member.
func (n *network) start(m cluster.Member, planner func() server.Planner) *instance {
	i := startWith(n.t, server.Deps{Members: networkView{n, m}, Dial: n.dial, NewPlanner: planner})
	n.mu.Lock()
	defer n.mu.Unlock()
	n.instances[m.Address] = i
	return i
}

// networkView is the list of members from the view of one instance.
type networkView struct {
	*network

	self cluster.Member
}

func (s networkView) Self() cluster.Member { return s.self }

func (networkView) Vanished() []cluster.Vanished { return nil }

func (s networkView) Members() []cluster.Member {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.members
}

// instancesOf starts instances that know each other, with scripted planners. No planner
// is elected yet.
func instancesOf(t *testing.T, ids ...string) (*network, []*instance) {
	t.Helper()
	scripts := map[string]*scripted{}
	n, all := instancesWith(t, func(id string) func() server.Planner {
		scripts[id] = &scripted{}
		return scripts[id].planner
	}, ids...)
	n.scripts = scripts
	return n, all
}

// instancesWith is instancesOf with other planners.
func instancesWith(t *testing.T, planner func(id string) func() server.Planner, ids ...string) (*network, []*instance) {
	t.Helper()
	n := &network{t: t, instances: map[string]*instance{}}
	var all []*instance
	for _, m := range n.join(ids...) {
		all = append(all, n.start(m, planner(m.ID)))
	}
	return n, all
}

func (n *network) dial(address string) (*grpc.ClientConn, error) {
	n.mu.Lock()
	i := n.instances[address]
	n.mu.Unlock()
	if i == nil {
		return nil, errors.New("cannot reach " + address)
	}
	return i.dial(), nil
}

// fakeEdge simulates one process of an edge: it stores overrides and follows hints.
type fakeEdge struct {
	t *testing.T

	// Static after construction.
	started  time.Time
	balancer func(moved uint64) // connects moved clients to another edge; nil disconnects them

	// mu guards the fields below.
	mu          sync.Mutex
	now         *fleetv1.Edge
	weightSince time.Time                         // start of the current weight
	answers     map[string]*meshv1.ReportResponse // last response of each instance
	hinted      time.Time                         // time of the last hint that the edge followed
}

func newFakeEdge(t *testing.T, now *fleetv1.Edge) *fakeEdge {
	t.Helper()
	return &fakeEdge{t: t, now: now, started: time.Now(), weightSince: time.Now(), answers: map[string]*meshv1.ReportResponse{}}
}

// reports sends reports to an instance until the stream ends.
func (l *fakeEdge) reports(i *instance) *edge {
	l.t.Helper()
	e := i.edge()
	report := func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.endLease()
		l.now.UptimeMs = uint64(time.Since(l.started).Milliseconds())
		l.now.WeightAgeMs = uint64(time.Since(l.weightSince).Milliseconds())
		return e.stream.Send(&meshv1.ReportRequest{Edge: proto.CloneOf(l.now)})
	}
	if err := report(); err != nil {
		l.t.Fatal(err)
	}
	go func() {
		for report() == nil {
			select {
			case <-e.stream.Context().Done():
				return
			case <-time.After(time.Second):
			}
		}
	}()
	go func() {
		for {
			answer, err := e.stream.Recv()
			if err != nil {
				return
			}
			if l.take(answer) && report() != nil {
				return
			}
		}
	}()
	synctest.Wait()
	return e
}

// take processes a response. It returns true if all instances must receive new overrides.
func (l *fakeEdge) take(answer *meshv1.ReportResponse) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.answers[answer.GetInstance()] = answer
	l.endLease()
	if h := answer.GetHint(); h != nil && (l.now.GetPlanner() == "" || answer.GetInstance() <= l.now.GetPlanner()) {
		l.follow(answer.GetInstance(), h)
	}
	if choice.Compare(answer.GetOverrides(), l.now.GetOverrides()) > 0 {
		l.now.Overrides = answer.GetOverrides()
		return true
	}
	return false
}

// endLease removes an expired hint. The caller holds mu.
func (l *fakeEdge) endLease() {
	if l.now.GetPlanner() != "" && time.Since(l.hinted) > balance.Lease {
		l.now.Planner, l.now.Weight, l.weightSince = "", 100, time.Now()
	}
}

// follow applies a hint. The caller holds mu.
func (l *fakeEdge) follow(instance string, h *meshv1.Hint) {
	l.now.Planner, l.hinted = instance, time.Now()
	if l.now.GetWeight() != h.GetWeight() {
		l.now.Weight, l.weightSince = h.GetWeight(), time.Now()
	}
	moved := max(h.GetMovedUntil(), l.now.GetMoved()) - l.now.GetMoved()
	l.now.Connections -= moved
	l.now.Moved += moved
	if moved > 0 && l.balancer != nil {
		l.balancer(moved)
	}
}

// arrive adds connections.
func (l *fakeEdge) arrive(n uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.now.Connections += n
	l.now.Opened += n
}

// answer returns the last response of an instance.
func (l *fakeEdge) answer(instance string) *meshv1.ReportResponse {
	synctest.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.answers[instance]
}

func (l *fakeEdge) state() *fleetv1.Edge {
	synctest.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	return proto.CloneOf(l.now)
}

func (i *instance) rebalance() fleetv1.RebalanceServiceClient {
	return fleetv1.NewRebalanceServiceClient(i.operator())
}
