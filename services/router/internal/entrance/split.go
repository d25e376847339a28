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

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/ring"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
)

// splitInterval is the time between two looks at the routers in gossip.
const splitInterval = 250 * time.Millisecond

const splitAdvice = "If they are one fleet, give all routers the same join list, gossip key and cluster, and open " +
	"their gossip ports for TCP and UDP. Never join separate fleets or sites: correct the option routers of the " +
	"edges, or its DNS records, and restart the edges that serve the wrong group. Sites also need a working bridge."

// Rounds makes clients refetch because of routers in another group; see [ownership.Absence].
type Rounds interface {
	Divided(rivals []*meshv1.Member)
}

// SplitGuard acts on the verdicts of [ownership.Groups]: it informs edges and operators, and keeps backends from
// relying on a router that the edges do not serve.
type SplitGuard struct {
	meshv1.UnimplementedProbeServiceServer

	Groups     *ownership.Groups
	rounds     Rounds
	membership cluster.Membership
	log        *slog.Logger
	started    <-chan struct{} // is closed when the router has joined the fleet, or has waited long enough

	streams    rpc.Calls   // of backends
	subscribed atomic.Bool // backends receive the messages, so no edge is needed
	logUnused  sync.Once
}

// NewSplitGuard returns the guard of a router.
func NewSplitGuard(m cluster.Membership, rounds Rounds, log *slog.Logger, started <-chan struct{}) *SplitGuard {
	self := ring.Member{ID: m.Self().ID, Incarnation: m.Self().Incarnation}
	groups := ownership.NewGroups(self, time.Now())
	return &SplitGuard{Groups: groups, rounds: rounds, membership: m, log: log, started: started}
}

// Run follows gossip, ends the streams of backends while this router refuses them, and logs a split.
func (s *SplitGuard) Run(ctx context.Context) error {
	logged := ownership.Whole
	var stranded strandedLog
	for now := range wait.Ticks(ctx, splitInterval) {
		s.Groups.Update(s.routers(), now)
		v := s.Groups.Verdict()
		if err := s.refusal(v); err != nil {
			s.streams.End(err)
		}

		stranded.update(ctx, s.log, now, v)
		switch {
		case v.Standing == logged:
		case v.Split():
			logged = v.Standing
			s.log.WarnContext(ctx, "two groups of routers do not know each other", "routers", v.Own, "others", v.Other,
				"refusing", v.Standing == ownership.Outside, "problem", describeSplit(v), "fix", splitAdvice)
		case v.Standing <= ownership.Neighbour && logged != ownership.Whole && len(v.Stranded) == 0:
			logged = ownership.Whole
			s.log.InfoContext(ctx, "edges report no split of the routers any more")
		}
	}
	return nil
}

// routers returns those that gossip lists.
func (s *SplitGuard) routers() []*meshv1.Member {
	other := func(m cluster.Member) bool { return m.Role != cluster.RoleRouter }
	return cluster.EncodeMember(slices.DeleteFunc(slices.Clone(s.membership.Members()), other))
}

// Probe implements skein.mesh.v1.
func (s *SplitGuard) Probe(_ context.Context, req *meshv1.ProbeRequest) (*meshv1.ProbeResponse, error) {
	s.Groups.Update(s.routers(), time.Now()) // a router that starts may just have met the fleet
	servesOtherGroup := s.Groups.Probed(req, time.Now())
	if !servesOtherGroup {
		return &meshv1.ProbeResponse{}, nil
	}

	v := s.Groups.Verdict()
	if v.Standing == ownership.Divided && v.Apart { // the clients of this group miss what those routers acknowledge
		s.rounds.Divided(req.GetServes())
	}

	outside := v.Standing == ownership.Outside && v.Lasted >= ownership.GatherTime
	return &meshv1.ProbeResponse{Group: s.routers(), Outside: outside, Finding: splitFinding(v)}, nil
}

// Outside reports whether all edges serve another group.
func (s *SplitGuard) Outside() bool { return s.Groups.Verdict().Standing == ownership.Outside }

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
	return grpccall.NotPublished.Status(codes.Unavailable, describeSplit(v)+". Use another router meanwhile").Err()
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
		s.subscribed.Store(true)
	}
	return s.streams.Stream(service, stream, info, handle)
}

// warning returns why clients probably miss a message that this router has accepted, or nil.
func (s *SplitGuard) warning(ctx context.Context, v *ownership.Verdict) *string {
	switch {
	case v.Standing >= ownership.Unbridged:
		return new(describeSplit(v))
	case len(v.Stranded) > 0:
		return new(describeStranded(v))
	case v.Unused && !s.subscribed.Load():
		const text = "has never met an edge or another router, so clients miss its publishes; " +
			"start an edge, or check the option join, and bridge if it has one"
		id := s.membership.Self().ID
		s.logUnused.Do(func() { s.log.WarnContext(ctx, "router "+text, "router", id) })
		return new("router " + id + " " + text)
	}
	return nil
}

func describeSplit(v *ownership.Verdict) string {
	const remedy = "; check the option join if they are one fleet, and otherwise the option routers of the edges"
	state := map[ownership.Standing]string{
		ownership.Unbridged: "are not connected by the bridge, and edges serve the second group; check the bridge",
		ownership.Divided:   "do not know each other, and each group has some of the edges" + remedy,
		ownership.Outside:   "do not know each other, and the edges serve only the second group" + remedy,
	}
	return fmt.Sprintf("the routers %v and %v %s", v.Own, v.Other, state[v.Standing])
}

// splitFinding describes a split for skein doctor, or returns nil. Both groups give it the same subject.
func splitFinding(v *ownership.Verdict) *adminv1.Finding {
	if !v.Split() {
		return nil
	}

	own, other := strings.Join(v.Own, ", "), strings.Join(v.Other, ", ")
	return checks.FleetSplit.Finding(checks.Details{
		Subject: min(own, other) + " and " + max(own, other),
		Text:    describeSplit(v), Advice: splitAdvice,
		Meaning: "Clients miss what is published through the other group. A group without edges may refuse backends.",
	})
}

// Findings describes a split for skein doctor.
func (s *SplitGuard) Findings() []*adminv1.Finding {
	v := s.Groups.Verdict()
	all := []*adminv1.Finding{splitFinding(v), strandedFinding(v)}
	return slices.DeleteFunc(all, func(f *adminv1.Finding) bool { return f == nil })
}
