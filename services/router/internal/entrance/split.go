package entrance

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/cluster"
	"github.com/skein-mesh/skein/pkg/cluster/memberpb"
	"github.com/skein-mesh/skein/pkg/ring"
	"github.com/skein-mesh/skein/pkg/rpc"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
)

// splitInterval is the time between two looks at the routers in gossip.
const splitInterval = 250 * time.Millisecond

const splitAdvice = "Give all routers the same join list, gossip key and cluster, and open their gossip ports " +
	"for TCP and UDP. If they are separate fleets, correct routers of the edges, or give each fleet its own cluster."

// SplitGuard acts on the verdicts of [ownership.Groups]: it informs edges and operators, and keeps backends from
// relying on a router that the edges do not serve.
type SplitGuard struct {
	meshv1.UnimplementedProbeServiceServer

	Groups     *ownership.Groups
	membership cluster.Membership
	log        *slog.Logger
	started    <-chan struct{} // is closed when the router has joined the fleet, or has waited long enough

	streams   rpc.Calls   // of backends
	edgeless  atomic.Bool // other sites or subscribing backends receive the messages, so no edge is needed
	logUnused sync.Once
}

// NewSplitGuard returns the guard of a router. bridged is set if other sites receive its messages.
func NewSplitGuard(membership cluster.Membership, log *slog.Logger, started <-chan struct{}, bridged bool) *SplitGuard {
	self := membership.Self()
	s := &SplitGuard{
		Groups:     ownership.NewGroups(ring.Member{ID: self.ID, Incarnation: self.Incarnation}, time.Now()),
		membership: membership, log: log, started: started,
	}
	s.edgeless.Store(bridged)
	return s
}

// Run follows gossip, ends the streams of backends while this router refuses them, and logs a split.
func (s *SplitGuard) Run(ctx context.Context) error {
	logged := ownership.Whole
	for now := range wait.Ticks(ctx, splitInterval) {
		s.Groups.Update(s.routers(), now)
		v := s.Groups.Verdict()
		if err := s.refusal(v); err != nil {
			s.streams.End(err)
		}
		switch {
		case v.Standing == logged:
		case v.Split():
			logged = v.Standing
			s.log.WarnContext(ctx, "two groups of routers do not know each other; check the option join",
				"routers", v.Own, "others", v.Other, "refusing", v.Standing == ownership.Outside, "fix", splitAdvice)
		case v.Standing == ownership.Whole:
			logged = v.Standing
			s.log.InfoContext(ctx, "no edge reports another group of routers any more")
		}
	}
	return nil
}

// routers returns those that gossip lists, and this one even if a later process has taken its id.
func (s *SplitGuard) routers() []*meshv1.Member {
	self := s.membership.Self()
	others := slices.DeleteFunc(slices.Clone(s.membership.Members()), func(m cluster.Member) bool {
		return m.Role != cluster.RoleRouter || m.ID == self.ID && m.Incarnation == self.Incarnation
	})
	return memberpb.Encode(append(others, self))
}

// Probe implements skein.mesh.v1.
func (s *SplitGuard) Probe(_ context.Context, req *meshv1.ProbeRequest) (*meshv1.ProbeResponse, error) {
	if !s.Groups.Probed(req, time.Now()) {
		return &meshv1.ProbeResponse{}, nil
	}
	v := s.Groups.Verdict()
	outside := v.Standing == ownership.Outside && v.Lasted >= ownership.GatherTime
	return &meshv1.ProbeResponse{Group: s.routers(), Outside: outside, Attach: v.Invites, Finding: splitFinding(v)}, nil
}

// Outside reports whether all edges serve another group. It first checks whether gossip has just ended that.
func (s *SplitGuard) Outside() bool {
	if s.Groups.Verdict().Standing != ownership.Outside {
		return false
	}
	s.Groups.Update(s.routers(), time.Now())
	return s.Groups.Verdict().Standing == ownership.Outside
}

// refusal returns the error for the calls of backends, or nil. While a router starts, they wait for its join.
func (s *SplitGuard) refusal(v *ownership.Verdict) error {
	if v.Standing != ownership.Outside {
		return nil
	}
	select {
	case <-s.started:
	default:
		return nil
	}
	refusal := status.Newf(codes.Unavailable, "%s, and use another router meanwhile", describeSplit(v))
	detailed, err := refusal.WithDetails(&errdetails.ErrorInfo{Reason: "NOT_PUBLISHED", Domain: "skein"})
	if err != nil {
		return refusal.Err()
	}
	return detailed.Err()
}

// forBackends reports whether a method belongs to the API of backends. Operators can always examine a router.
func forBackends(method string) bool {
	return strings.HasPrefix(method, "/skein.router.") || strings.HasPrefix(method, "/skein.presence.")
}

// Unary is a [grpc.UnaryServerInterceptor].
func (s *SplitGuard) Unary(
	ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler,
) (any, error) {
	v := s.Groups.Verdict()
	if err := s.refusal(v); err != nil && forBackends(info.FullMethod) {
		return nil, err
	}
	resp, err := handle(ctx, req)
	if err != nil {
		return resp, err
	}
	switch resp := resp.(type) {
	case *routerv1.PublishResponse:
		resp.Warning = cmp.Or(resp.Warning, s.warning(ctx, v))
	case batchResponse:
		warning := s.warning(ctx, v)
		for _, result := range resp.GetResults() {
			result.Warning = cmp.Or(result.Warning, warning)
		}
	}
	return resp, nil
}

// Stream is a [grpc.StreamServerInterceptor].
func (s *SplitGuard) Stream(
	service any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler,
) error {
	if !forBackends(info.FullMethod) {
		return handle(service, stream)
	}
	if err := s.refusal(s.Groups.Verdict()); err != nil {
		return err
	}
	if info.FullMethod == routerv1.RouterService_Subscribe_FullMethodName {
		s.edgeless.Store(true)
	}
	return s.streams.Stream(service, stream, info, handle)
}

// warning returns why clients probably miss a message that this router has accepted, or nil.
func (s *SplitGuard) warning(ctx context.Context, v *ownership.Verdict) *string {
	switch {
	case v.Standing == ownership.Divided:
		return new(describeSplit(v))
	case v.Unused && !s.edgeless.Load():
		const text = "has never met an edge or another router, so no client receives its publishes; " +
			"start an edge, or check the option join"
		id := s.membership.Self().ID
		s.logUnused.Do(func() { s.log.WarnContext(ctx, "router "+text, "router", id) })
		return new("router " + id + " " + text)
	}
	return nil
}

func describeSplit(v *ownership.Verdict) string {
	served := "each group has some of the edges"
	if v.Standing == ownership.Outside {
		served = "the edges serve only the second group"
	}
	return fmt.Sprintf("the routers %v and %v do not know each other, and %s; check the option join",
		v.Own, v.Other, served)
}

// splitFinding describes a split for skein doctor, or returns nil. Both groups give it the same subject.
func splitFinding(v *ownership.Verdict) *adminv1.Finding {
	if !v.Split() {
		return nil
	}
	meaning := "Clients miss the messages that are published through the other group."
	if v.Standing == ownership.Outside {
		meaning = "The first group refuses the calls of backends, because clients would miss its messages."
	}
	own, other := strings.Join(v.Own, ", "), strings.Join(v.Other, ", ")
	return checks.FleetSplit.Finding(checks.Details{
		Subject: min(own, other) + " and " + max(own, other),
		Text:    describeSplit(v), Meaning: meaning, Advice: splitAdvice,
	})
}

// Findings describes a split for skein doctor.
func (s *SplitGuard) Findings() []*adminv1.Finding {
	if f := splitFinding(s.Groups.Verdict()); f != nil {
		return []*adminv1.Finding{f}
	}
	return nil
}
