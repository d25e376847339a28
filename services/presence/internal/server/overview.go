package server

import (
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/doctor"
	meshrpc "github.com/skein-mesh/skein/internal/rpc"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	"github.com/skein-mesh/skein/services/presence/balance"
	"github.com/skein-mesh/skein/services/presence/internal/overview"
)

const (
	overviewInterval = time.Second
	overviewTimeout  = 800 * time.Millisecond // for the calls of one interval
	edgeInterval     = 10 * time.Second       // between two calls to an edge, because there can be many
	statusTime       = 10 * time.Second       // for which the last status of a planner is used while another one is elected
	restoreTime      = time.Minute            // after the start, in which the history of another instance is requested
)

// overviews records the fleet for the OverviewService.
type overviews struct {
	// Static after construction.
	service *Service

	// mu guards the fields below.
	mu       sync.Mutex
	recorder *overview.Recorder
	latest   *fleetv1.Overview // immutable; nil before the first step
	rules    []doctor.Rules    // of the latest sample; immutable
	changed  chan struct{}     // closed and replaced after each step

	// Only run uses the fields below.
	processes map[string]doctor.Response // by id
	called    time.Time                  // when the edges were called
	status    *fleetv1.Status            // the last one of a planner; immutable
	planned   time.Time                  // when the planner returned it
	restored  bool                       // another instance has returned its history
}

func newOverviews(s *Service) *overviews {
	self := s.members.Self()
	return &overviews{service: s, recorder: overview.New(self.ID, self.Version), changed: make(chan struct{}), processes: map[string]doctor.Response{}}
}

// run records the fleet every second, and when its members change, until ctx ends.
func (o *overviews) run(ctx context.Context) error {
	began := time.Now()
	tick := time.NewTicker(overviewInterval)
	defer tick.Stop()

	for {
		// Taken before the sample, so that a change during its calls starts the next step at once.
		changed := o.service.peers.changes()
		sample := o.sample(ctx)
		if ctx.Err() != nil {
			return nil
		}

		o.mu.Lock()
		o.latest = o.recorder.Step(sample)
		o.rules = sample.Fleet.Rules
		close(o.changed)
		o.changed = make(chan struct{})
		o.mu.Unlock()

		mayRestore := !o.restored && time.Since(began) < restoreTime && o.service.trusted()
		if mayRestore {
			o.restore(ctx)
		}

		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		case <-changed:
		}
	}
}

// read returns the latest overview, and a channel that is closed when there is a new one.
func (o *overviews) read() (*fleetv1.Overview, <-chan struct{}) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.latest, o.changed
}

// sample collects what this instance knows about the fleet.
func (o *overviews) sample(ctx context.Context) overview.Sample {
	ctx, cancel := context.WithTimeout(ctx, overviewTimeout)
	defer cancel()

	s := o.service
	members := s.members.Members()
	failed := s.members.Vanished()

	vanished := s.fleetState.vanished(time.Now()) // before the calls, so that their findings name each of these edges
	o.call(ctx, members)
	edges, planner, _ := s.fleetState.snapshot()
	edges = slices.DeleteFunc(edges, func(e *fleetv1.Edge) bool {
		return slices.ContainsFunc(vanished, func(v balance.Vanished) bool { return v.ID == e.GetId() })
	})

	responses := doctor.Responses{
		Members: cluster.PublicMember(cluster.EncodeMember(members)), Processes: o.processes, Status: o.plannerStatus(ctx),
		Loads: map[string]*fleetv1.Fleet{s.fleetState.self: {Edges: edges, Elected: planner}},
	}
	fleet, _ := responses.FleetWithSteps()
	return overview.Sample{At: time.Now(), Members: members, Vanished: failed, Planner: planner, Fleet: fleet}
}

// plannerStatus returns the status of the planner with the latest overrides.
func (o *overviews) plannerStatus(ctx context.Context) *fleetv1.Status {
	r := rebalance{Service: o.service}
	latest := o.service.planning.shown.Load()
	if planner, err := r.elected(ctx); err == nil && planner != nil && o.service.trusted() {
		resp, _ := planner.Status(o.service.peers.forward(ctx), &fleetv1.StatusRequest{}) // without a response, the last status is used
		latest = resp.GetStatus()
	}

	if latest != nil {
		o.status = latest
		o.planned = time.Now()
	} else if time.Since(o.planned) > statusTime {
		o.status = nil
	}

	now := &fleetv1.Status{}
	if o.status != nil {
		now = proto.CloneOf(o.status)
	}
	now.Overrides = o.service.fleetState.shownOverrides()
	return now
}

// call calls the other members, and sometimes the edges.
func (o *overviews) call(ctx context.Context, members []cluster.Member) {
	s := o.service
	self := s.fleetState.self
	others := map[string]cluster.Member{}
	for _, m := range members {
		if m.ID != self && s.trusted() {
			others[m.ID] = m
		}
	}

	all := doctor.CallMembers(ctx, others, s.peers.conn, overviewTimeout, func(err error) string { return meshrpc.Message(status.Convert(err)) })
	for _, m := range members {
		if _, called := others[m.ID]; !called {
			all.Processes[m.ID] = doctor.Response{Unknown: true}
		}
	}

	own, _ := admin{Service: s}.ListMembers(ctx, nil) // never fails
	all.Processes[self] = doctor.Response{Members: own, Node: s.node.Describe(), Clock: doctor.Clock{Known: true}}
	delete(all.Edges, self) // an edge may have the same id
	// Edges are called less often, so their last responses are kept.
	for id := range all.Edges {
		all.Processes[id] = o.processes[id]
	}

	if time.Since(o.called) >= edgeInterval {
		o.called = time.Now()
		all.CallEdges(ctx)
	}
	o.processes = all.Processes
}

// restore requests the history of another instance, so that a restart does not lose it.
func (o *overviews) restore(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, overviewTimeout)
	defer cancel()

	for _, m := range o.service.peers.ready() {
		if m.ID == o.service.fleetState.self {
			continue
		}
		now, timeline, err := o.history(ctx, m)
		if err != nil {
			continue // another instance, or the next second
		}

		o.mu.Lock()
		o.recorder.Restore(now, timeline)
		o.mu.Unlock()
		o.restored = true
		return
	}
}

// history returns what another instance has recorded.
func (o *overviews) history(ctx context.Context, m cluster.Member) (*fleetv1.Overview, *fleetv1.Timeline, error) {
	conn, err := o.service.peers.conn(m)
	if err != nil {
		return nil, nil, err
	}

	client := fleetv1.NewOverviewServiceClient(conn)
	timeline, err := client.GetTimeline(ctx, &fleetv1.GetTimelineRequest{})
	if err != nil {
		return nil, nil, err
	}

	watch, err := client.WatchOverview(ctx, &fleetv1.WatchOverviewRequest{})
	if err != nil {
		return nil, nil, err
	}
	now, err := watch.Recv()
	return now.GetOverview(), timeline.GetTimeline(), err
}

// overviewServer serves the recorded fleet to operators.
type overviewServer struct {
	fleetv1.UnimplementedOverviewServiceServer
	*Service
}

// WatchOverview implements [fleetv1.OverviewServiceServer].
func (s overviewServer) WatchOverview(_ *fleetv1.WatchOverviewRequest, stream grpc.ServerStreamingServer[fleetv1.WatchOverviewResponse]) error {
	ctx := stream.Context()
	for {
		latest, changed := s.overviews.read()
		if latest != nil {
			if err := stream.Send(&fleetv1.WatchOverviewResponse{Overview: latest}); err != nil {
				return err
			}
		}

		select {
		case <-ctx.Done():
			return ending(context.Cause(ctx))
		case <-changed:
		}
	}
}

// GetTimeline implements [fleetv1.OverviewServiceServer].
func (s overviewServer) GetTimeline(context.Context, *fleetv1.GetTimelineRequest) (*fleetv1.GetTimelineResponse, error) {
	s.overviews.mu.Lock()
	defer s.overviews.mu.Unlock()

	if s.overviews.latest == nil {
		return nil, status.Error(codes.Unavailable, "presence: this instance has just started; try again in a second")
	}
	return &fleetv1.GetTimelineResponse{Timeline: s.overviews.recorder.Timeline()}, nil
}
