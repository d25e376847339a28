package cli

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// patient is a router or the presence instance of a fleet with two edges, which a
// test makes ill.
type patient struct {
	adminv1.UnimplementedAdminServiceServer
	fleetv1.UnimplementedFleetServiceServer
	fleetv1.UnimplementedRebalanceServiceServer
	fleetv1.UnimplementedOverviewServiceServer

	// Static once it is asked.
	self    string
	members *[]*adminv1.Member
	view    uint64
	skew    map[string]time.Duration
	gossip  *adminv1.Gossip
	report  *fleetv1.Edge
	status  *fleetv1.Status
	ill     bool // answers nothing

	findings []*adminv1.Finding
	problems []*fleetv1.Problem
	refusals []*adminv1.Refusals
}

func (p *patient) ListMembers(context.Context, *adminv1.ListMembersRequest) (*adminv1.ListMembersResponse, error) {
	if p.ill {
		return nil, status.Error(codes.Unavailable, "it is ill")
	}
	resp := &adminv1.ListMembersResponse{Self: p.self, View: p.view, Members: *p.members}
	if strings.HasPrefix(p.self, "r") {
		resp.Edges = []*adminv1.AttachedEdge{{Id: "e1", Version: "1.2.0", Synced: true}, {Id: "e2", Version: "1.2.0", Synced: true}}
	}
	return resp, nil
}

func (p *patient) GetNode(_ context.Context, r *adminv1.GetNodeRequest) (*adminv1.GetNodeResponse, error) {
	id := r.GetNode()
	if id == "" {
		id = p.self
	}
	node := &adminv1.NodeInfo{Id: id, Clock: timestamppb.New(time.Now().Add(p.skew[id])), Gossip: p.gossip}
	if id == p.self {
		node.Service, node.Findings, node.Refusals = "router", p.findings, p.refusals
	}
	return &adminv1.GetNodeResponse{Node: node}, nil
}

func (p *patient) List(context.Context, *fleetv1.ListRequest) (*fleetv1.ListResponse, error) {
	return &fleetv1.ListResponse{Fleet: &fleetv1.Fleet{Edges: []*fleetv1.Edge{p.report, healthyReport("e2")}, Elected: "p1"}}, nil
}

func (p *patient) Status(context.Context, *fleetv1.StatusRequest) (*fleetv1.StatusResponse, error) {
	return &fleetv1.StatusResponse{Status: p.status}, nil
}

func (p *patient) WatchOverview(_ *fleetv1.WatchOverviewRequest, s fleetv1.OverviewService_WatchOverviewServer) error {
	return s.Send(&fleetv1.WatchOverviewResponse{Overview: &fleetv1.Overview{Problems: p.problems}})
}

func healthyReport(id string) *fleetv1.Edge {
	return &fleetv1.Edge{
		Id: id, Version: "1.2.0", State: fleetv1.EdgeState_EDGE_STATE_READY, View: 0xaa, Planner: "p1", UptimeMs: 60_000,
	}
}

// ward runs a healthy fleet of two routers, and returns the first one, the presence
// instance, and the variables that lead to it.
func ward(t *testing.T) (router, presence *patient, env map[string]string) {
	t.Helper()
	members, skew := &[]*adminv1.Member{}, map[string]time.Duration{}
	start := func(id string, role adminv1.Role) *patient {
		p := &patient{
			self: id, members: members, view: 0xaa, skew: skew, gossip: &adminv1.Gossip{Loopback: true},
			report: healthyReport("e1"), status: &fleetv1.Status{},
		}
		address := serve(t, func(s *grpc.Server) {
			adminv1.RegisterAdminServiceServer(s, p)
			fleetv1.RegisterFleetServiceServer(s, p)
			fleetv1.RegisterRebalanceServiceServer(s, p)
			fleetv1.RegisterOverviewServiceServer(s, p)
		})
		*members = append(*members, &adminv1.Member{
			Id: id, Role: role, State: adminv1.State_STATE_READY, Address: address, Version: "1.2.0",
		})
		return p
	}
	router = start("r1", adminv1.Role_ROLE_ROUTER)
	start("r2", adminv1.Role_ROLE_ROUTER)
	presence = start("p1", adminv1.Role_ROLE_PRESENCE)
	return router, presence, map[string]string{"SKEIN_ROUTER": (*members)[0].GetAddress()}
}

func TestDoctorOfAHealthyFleet(t *testing.T) {
	_, _, env := ward(t)
	got := skein(t, env, "", "doctor")
	if got.code != 0 || got.stdout != "Nothing is wrong: checked 2 routers, 1 presence instance and 2 edges.\n" {
		t.Errorf("exit %d\n%s%s", got.code, got.stdout, got.stderr)
	}
	compare(t, "doctor-healthy.json", skein(t, env, "", "doctor", "-o", "json").stdout)
}

func TestDoctorFindsWhatATestCauses(t *testing.T) {
	for want, cause := range map[string]func(r, p *patient){
		"view-disagreement":    func(_, p *patient) { p.view = 0xbb },
		"unreachable-owner":    func(r, _ *patient) { *r.members = append(*r.members, goner()) },
		"unreachable-presence": func(_, p *patient) { p.ill = true },
		"edge-not-ready":       func(_, p *patient) { p.report.State = fleetv1.EdgeState_EDGE_STATE_STARTING },
		"edge-full":            func(_, p *patient) { p.report.Full = true },
		"ignored-hints":        func(_, p *patient) { p.status.Warnings = []string{"load balancers ignore the weights"} },
		"planner-warning":      func(_, p *patient) { p.status.Warnings = []string{"add edges"} },
		"no-planner":           func(_, p *patient) { p.report.Planner = "" },
		"paused-rebalancing":   func(_, p *patient) { p.status.Overrides = &fleetv1.Overrides{Paused: true} },
		"clock-skew":           func(r, _ *patient) { r.skew["e1"] = time.Hour },
		"mixed-versions":       func(r, _ *patient) { (*r.members)[1].Version = "1.1.0" },
		"single-router":        func(r, _ *patient) { *r.members = slices.Delete(*r.members, 1, 2) },
		"handler-down":         func(r, _ *patient) { r.findings = []*adminv1.Finding{{Check: "handler-down", Subject: "chat:1"}} },
		"gossip-without-key":   func(r, _ *patient) { r.gossip = &adminv1.Gossip{} },
	} {
		r, p, env := ward(t)
		cause(r, p)
		got := skein(t, env, "", "doctor", "-o", "json", "--for=0s")
		var report diagnosis
		if err := json.Unmarshal([]byte(got.stdout), &report); err != nil || got.code != 1 || got.stderr != "" {
			t.Errorf("%s: exit %d, %v\n%s%s", want, got.code, err, got.stdout, got.stderr)
		}
		var checks []string
		for _, f := range report.Findings {
			checks = append(checks, string(f.Check))
		}
		if report.Healthy || !slices.Equal(checks, []string{want}) {
			t.Errorf("%s: found %q", want, checks)
		}
	}
}

func TestDoctorSucceedsIfRedisForbidsACheck(t *testing.T) {
	r, _, env := ward(t)
	r.findings = []*adminv1.Finding{{Check: "history-wait-unchecked", Subject: "history-store"}}
	got := skein(t, env, "", "doctor", "--for=0s")
	if got.code != 0 || !strings.Contains(got.stdout, "Note history-wait-unchecked") {
		t.Errorf("got exit %d, want 0 and a note\n%s%s", got.code, got.stdout, got.stderr)
	}
}

// goner is a router that gossip still believes in.
func goner() *adminv1.Member {
	return &adminv1.Member{
		Id: "r9", Role: adminv1.Role_ROLE_ROUTER, State: adminv1.State_STATE_READY, Address: "127.0.0.1:1", Version: "1.2.0",
	}
}

func TestDoctorExplainsFindings(t *testing.T) {
	_, p, env := ward(t)
	p.report.Planner, p.status.Overrides = "", &fleetv1.Overrides{Paused: true}
	got := skein(t, env, "", "doctor", "--for=0s")
	if got.code != 1 || got.stderr != "" {
		t.Errorf("exit %d\n%s", got.code, got.stderr)
	}
	compare(t, "doctor.txt", got.stdout)
}

// A process that reports a fault has watched it: there is nothing to wait for.
func TestDoctorReportsCertainFindingsImmediately(t *testing.T) {
	r, _, env := ward(t)
	r.findings = []*adminv1.Finding{{Check: "handler-down", Subject: "chat:1", Text: "handler chat:1 has failed"}}
	r.refusals = []*adminv1.Refusals{{Reason: "token expired", Count: 7, Example: "join refused: topic=room:1"}}
	got := skein(t, env, "", "doctor", "--for=24h")
	for _, want := range []string{"1. handler-down: handler chat:1 has failed (reported by r1)", "1 finding: ", "token expired", "topic=room:1"} {
		if got.code != 1 || !strings.Contains(got.stdout, want) {
			t.Errorf("exit %d, no %q in\n%s%s", got.code, want, got.stdout, got.stderr)
		}
	}
}

func TestDoctorOfOneProcess(t *testing.T) {
	r, p, env := ward(t)
	*r.members = slices.Delete(*r.members, 1, 2)
	r.gossip, p.gossip = nil, nil
	if got := skein(t, env, "", "doctor"); got.code != 0 {
		t.Errorf("exit %d\n%s%s", got.code, got.stdout, got.stderr)
	}
}

func TestDoctorWithoutAFleet(t *testing.T) {
	if got := skein(t, map[string]string{"SKEIN_ROUTER": unusedAddress(t)}, "", "doctor"); got.code != 1 || !strings.Contains(got.stderr, "cannot reach a router") {
		t.Errorf("exit %d\n%s", got.code, got.stderr)
	}
}

func TestDoctorNotesTheRejectionsThatTheDashboardShows(t *testing.T) {
	_, presence, env := ward(t)
	presence.problems = []*fleetv1.Problem{{Check: "clients-rejected", Text: "many"}, {Check: "edge-slow"}}
	got := skein(t, env, "", "doctor")
	if got.code != 0 || !strings.Contains(got.stdout, "Note clients-rejected: many") {
		t.Errorf("exit %d\n%s%s", got.code, got.stdout, got.stderr)
	}
}
