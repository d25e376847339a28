package server

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/choice"
	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/pump"
	meshrpc "github.com/skein-mesh/skein/internal/rpc"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	"github.com/skein-mesh/skein/services/presence/internal/overrides"
)

// rebalance serves the API to inspect and control the planner.
type rebalance struct {
	fleetv1.UnimplementedRebalanceServiceServer
	*Service
}

// Plan implements [fleetv1.RebalanceServiceServer].
func (s rebalance) Plan(ctx context.Context, req *fleetv1.PlanRequest) (*fleetv1.PlanResponse, error) {
	elected, err := s.elected(ctx)
	switch {
	case err != nil:
		return nil, err
	case elected != nil:
		return elected.Plan(s.peers.forward(ctx), req)
	}

	now, err := s.planning.now()
	if err != nil {
		return nil, err
	}
	if edge := req.GetDrain(); edge != "" { // no gate delays a drain
		plan, err := s.planning.afterDrain(edge)
		return &fleetv1.PlanResponse{Plan: plan}, err
	}
	return &fleetv1.PlanResponse{Plan: now.GetPlan(), Gates: now.GetGates()}, nil
}

// Apply implements [fleetv1.RebalanceServiceServer].
func (s rebalance) Apply(ctx context.Context, req *fleetv1.ApplyRequest) (*fleetv1.ApplyResponse, error) {
	elected, err := s.elected(ctx)
	switch {
	case err != nil:
		return nil, err
	case elected != nil:
		return elected.Apply(s.peers.forward(ctx), req)
	case s.fleetState.latest().GetPaused():
		return nil, status.Error(codes.FailedPrecondition, "presence: rebalancing is paused; resume it first with: skein rebalance resume")
	}

	now, err := s.planning.apply(ctx)
	if err != nil {
		return nil, err
	}
	return &fleetv1.ApplyResponse{Plan: now.GetPlan(), Gates: now.GetGates()}, nil
}

// Status implements [fleetv1.RebalanceServiceServer]. It includes new overrides
// immediately, even before the next step of the planner.
func (s rebalance) Status(ctx context.Context, req *fleetv1.StatusRequest) (*fleetv1.StatusResponse, error) {
	elected, err := s.elected(ctx)
	switch {
	case err != nil:
		return nil, err
	case elected != nil:
		return elected.Status(s.peers.forward(ctx), req)
	}

	now, err := s.planning.now()
	if err != nil {
		return nil, err
	}

	now = proto.CloneOf(now)
	now.Planner, now.Overrides = s.fleetState.self, s.fleetState.shownOverrides()
	return &fleetv1.StatusResponse{Status: now}, nil
}

// maxRecords is the maximum length of the result of History.
const maxRecords = 100

// History implements [fleetv1.RebalanceServiceServer].
func (s rebalance) History(ctx context.Context, req *fleetv1.HistoryRequest) (*fleetv1.HistoryResponse, error) {
	elected, err := s.elected(ctx)
	switch {
	case err != nil:
		return nil, err
	case elected != nil:
		return elected.History(s.peers.forward(ctx), req)
	}

	records, err := s.planning.history()
	if err != nil {
		return nil, err
	}
	return &fleetv1.HistoryResponse{Records: records[:min(len(records), maxRecords)]}, nil
}

// elected returns a client for the instance that plans, or nil if it is this one.
func (s rebalance) elected(ctx context.Context) (fleetv1.RebalanceServiceClient, error) {
	id, _ := s.fleetState.currentPlanner()
	switch {
	case id == s.fleetState.self:
		return nil, nil
	case id == "":
		return nil, status.Error(codes.Unavailable, "presence: no planner has been elected yet; try again in a few seconds")
	case meshrpc.Forwarded(ctx):
		return nil, status.Errorf(codes.Unavailable, "presence: %s is not the planner, %s is; try again in a few seconds", s.fleetState.self, id)
	}

	ready := s.peers.ready()
	i := slices.IndexFunc(ready, func(m cluster.Member) bool { return m.ID == id })
	if i < 0 {
		return nil, status.Errorf(codes.Unavailable, "presence: the planner %s is not ready; try again in a few seconds", id)
	}

	conn, err := s.peers.conn(ready[i])
	if err != nil {
		return nil, unreachable(ready[i], err)
	}
	return fleetv1.NewRebalanceServiceClient(conn), nil
}

// Waits of Override. Edges receive overrides immediately, and report every second.
const (
	confirmTimeout      = 2 * pump.HeartbeatInterval // until all edges should have confirmed the overrides
	overrideConvergence = 2 * pump.HeartbeatInterval // after that, until a concurrent change at another instance has arrived here
)

var (
	errNoEdge = status.Error(codes.Unavailable,
		"presence: no edge reports to this instance, so it cannot store overrides; check the connections between edges and presence instances")
	errNotKept = status.Error(codes.Unavailable, "presence: command accepted, but not yet confirmed by an edge; check it with: skein rebalance status")
)

// Override implements [fleetv1.RebalanceServiceServer]. It waits until the edges have
// stored the overrides. If there are other instances, it also waits until a concurrent
// change at one of them would have arrived.
func (s rebalance) Override(ctx context.Context, req *fleetv1.OverrideRequest) (*fleetv1.OverrideResponse, error) {
	given, err := s.fleetState.override(req, cmp.Or(meshrpc.User(ctx), meshrpc.Caller(ctx)))
	if err != nil {
		return nil, refusal(err)
	}

	confirmation := time.NewTimer(confirmTimeout)
	defer confirmation.Stop()
	var converged <-chan time.Time
	timedOut := false
	for {
		edges, _, changed := s.fleetState.snapshot()
		if latest := s.fleetState.latest(); choice.Compare(latest, given) > 0 {
			if !overrides.Holds(req, latest) {
				return nil, status.Errorf(codes.Aborted, "presence: %s accepted another command at the same time, which replaced this one; check the status and repeat the command",
					latest.GetInstance())
			}
			given = latest
		}

		kept := overrides.Kept(given, edges)
		switch {
		case kept < len(edges) && !timedOut: // wait for the other edges, but only until confirmTimeout
		case kept == 0: // also if the last report has expired meanwhile
			return nil, errNotKept
		case len(s.peers.ready()) <= 1 || isVerdict(req):
			return &fleetv1.OverrideResponse{Overrides: given}, nil
		case converged == nil: // the edges have the overrides, so the wait for a concurrent change begins
			converged = time.After(overrideConvergence)
		}

		select {
		case <-ctx.Done():
			return nil, ending(context.Cause(ctx))
		case <-confirmation.C:
			timedOut = true
		case <-converged:
			return &fleetv1.OverrideResponse{Overrides: given}, nil
		case <-changed:
		}
	}
}

// refusal converts the error of a rejected request to a gRPC status.
func refusal(err error) error {
	refused, ok := errors.AsType[*overrides.Error](err)
	if !ok {
		return err
	}

	code := codes.InvalidArgument
	switch refused.Kind {
	case overrides.Invalid:
	case overrides.Unknown:
		code = codes.NotFound
	case overrides.Refused:
		code = codes.FailedPrecondition
	}
	return status.Errorf(code, "presence: %v", refused)
}
