package doctor

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"

	"github.com/skein-mesh/skein/internal/failure"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// Response is what one process reported about itself.
type Response struct {
	Members *adminv1.ListMembersResponse // nil for an edge
	Node    *adminv1.NodeInfo            // nil if the process did not return it
	Clock   Clock
	Problem string // why the process did not respond; empty if it did
	Unknown bool   // the process was not called

	access access
}

// CallMember calls a router or presence instance. It returns an error if the process does
// not respond.
func CallMember(ctx context.Context, client adminv1.AdminServiceClient, id string) (Response, error) {
	var called peer.Peer
	members, err := client.ListMembers(ctx, &adminv1.ListMembersRequest{}, grpc.Peer(&called))
	if err != nil {
		return Response{access: accessOf(called, err)}, err
	}
	if members.GetSelf() != id {
		return Response{Problem: members.GetSelf() + " responds there"}, nil
	}

	r := CallEdge(ctx, client, "")
	r.Members, r.access = members, accessOf(called, nil)
	return r, nil
}

// CallEdge calls an edge through a router. Without an id, it describes the router. The
// process read its clock between request and response.
func CallEdge(ctx context.Context, router adminv1.AdminServiceClient, id string) Response {
	sent := time.Now()
	resp, err := router.GetNode(ctx, &adminv1.GetNodeRequest{Node: id})
	half := time.Since(sent) / 2

	r := Response{Node: resp.GetNode()}
	if err == nil && r.Node.GetClock() != nil {
		r.Clock = Clock{Known: true, Offset: r.Node.GetClock().AsTime().Sub(sent.Add(half)), Error: half}
	}
	return r
}

// Responses are the responses of all processes of a fleet.
type Responses struct {
	Members   []*adminv1.Member
	Processes map[string]Response       // by id of a router, presence instance or edge
	Loads     map[string]*fleetv1.Fleet // by id of the presence instance that returned it
	Status    *fleetv1.Status           // of the planner; nil if no instance returned it
}

// Fleet combines the responses.
func (r Responses) Fleet() Fleet {
	f := Fleet{Status: r.Status}
	edges := map[string]*Edge{}
	edge := func(id, version string) *Edge {
		if edges[id] == nil {
			edges[id] = &Edge{ID: id, Version: version, Clock: r.Processes[id].Clock}
		}
		return edges[id]
	}

	for _, m := range r.Members {
		p := r.Processes[m.GetId()]
		member := p.member(m)
		if m.GetRole() == adminv1.Role_ROLE_ROUTER {
			f.sources = append(f.sources, sourcesOf(m.GetId(), "router", p.Node))
			member.Attached = map[string]bool{}
			for _, e := range p.Members.GetEdges() {
				member.Attached[e.GetId()] = e.GetSynced()
				edge(e.GetId(), e.GetVersion())
			}
			f.Routers = append(f.Routers, member)
			continue
		}

		f.sources = append(f.sources, sourcesOf(m.GetId(), "presence", p.Node))
		loads := r.Loads[m.GetId()]
		member.Elected, member.NoReports = loads.GetElected(), loads == nil
		for _, e := range loads.GetEdges() {
			known := edge(e.GetId(), e.GetVersion())
			if known.Report == nil || known.Report.GetTaken().AsTime().Before(e.GetTaken().AsTime()) {
				known.Report = e
			}
		}
		f.Presence = append(f.Presence, member)
	}

	for _, e := range edges {
		f.Edges = append(f.Edges, *e)
	}
	byID := func(a, b Member) int { return cmp.Compare(a.ID, b.ID) }
	slices.SortFunc(f.Routers, byID)
	slices.SortFunc(f.Presence, byID)
	slices.SortFunc(f.Edges, func(a, b Edge) int { return cmp.Compare(a.ID, b.ID) })

	for _, m := range f.members() {
		report(&f, m.ID, r.Processes[m.ID].Node)
		addRules(&f, m.ID, "", r.Processes[m.ID].Node)
	}
	for _, e := range f.Edges {
		f.sources = append(f.sources, sourcesOf(e.ID, "edge", r.Processes[e.ID].Node))
		if f.hasMember(e.ID) { // the response under this id is the member's
			continue
		}
		report(&f, e.ID, r.Processes[e.ID].Node)
		addRules(&f, e.ID, e.Report.GetGroup(), r.Processes[e.ID].Node)
	}

	slices.SortStableFunc(f.Refusals, func(a, b Refusals) int { return cmp.Compare(b.Count, a.Count) })
	return f
}

// member describes the process that gossip lists as m.
func (r Response) member(m *adminv1.Member) Member {
	gossip := r.Node.GetGossip()
	return Member{
		ID: m.GetId(), Address: m.GetAddress(), Version: m.GetVersion(), Ready: m.GetState() == adminv1.State_STATE_READY,
		Problem: r.Problem, Unknown: r.Unknown, View: r.Members.GetView(), Clock: r.Clock, access: r.access,
		Exposed: gossip != nil && !gossip.GetEncrypted() && !gossip.GetLoopback(), Activity: r.Node.GetActivity(),
	}
}

// report adds what a process reported about itself; node is nil if it did not respond.
func report(f *Fleet, id string, node *adminv1.NodeInfo) {
	if node.GetService() == "router" && node.GetGossip() == nil {
		f.Local = true // a router without gossip has no other processes
	}

	shared := map[string]string{}
	if node.GetService() != "" {
		shared[failure.OptionName] = failure.Default.String() // no release reports the default
	}
	maps.Copy(shared, node.GetSharedOptions())
	for name, value := range shared {
		if f.Options == nil {
			f.Options = map[string]map[string]string{}
		}
		if f.Options[name] == nil {
			f.Options[name] = map[string]string{}
		}
		f.Options[name][id] = value
	}

	for _, r := range node.GetRefusals() {
		f.Refusals = append(f.Refusals, Refusals{Node: id, Reason: r.GetReason(), Count: r.GetCount(), Example: r.GetExample()})
	}
	f.off = append(f.off, node.GetRoutersOff()...)
	for _, found := range node.GetFindings() {
		f.Reports = append(f.Reports, Report{From: id, Finding: FindingOf(found)})
	}
}
