// Package survey calls all processes of a fleet, for skein doctor and for the overview of presence.
package survey

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/pkg/doctor"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

// MaxCalls is the maximum number of concurrent calls.
const MaxCalls = 16

// Survey has the responses of the processes. A process that does not respond is no error.
type Survey struct {
	Processes map[string]doctor.Response  // by id
	Members   map[string]*grpc.ClientConn // by id; the caller owns the connections
	Edges     map[string]*grpc.ClientConn // a router that reaches each edge, by the id of the edge

	timeout time.Duration // for each process
	mu      sync.Mutex    // guards the maps while calls run
}

// CallMembers calls routers and presence instances, which are given by their ids. explain
// converts the error of a call for people.
func CallMembers[M any](ctx context.Context, members map[string]M, connect func(M) (*grpc.ClientConn, error), timeout time.Duration, explain func(error) string) *Survey {
	s := &Survey{
		Processes: map[string]doctor.Response{}, Members: map[string]*grpc.ClientConn{}, Edges: map[string]*grpc.ClientConn{}, timeout: timeout,
	}
	each(s, members, func(id string, m M) doctor.Response {
		conn, err := connect(m)
		if err != nil {
			return doctor.Response{Problem: err.Error()}
		}
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		r, err := doctor.CallMember(ctx, adminv1.NewAdminServiceClient(conn), id)
		if err != nil {
			r.Problem = explain(err)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.Members[id] = conn
		for _, e := range r.Members.GetEdges() {
			s.Edges[e.GetId()] = conn
		}
		return r
	})
	return s
}

// CallEdges adds the responses of the edges.
func (s *Survey) CallEdges(ctx context.Context) {
	each(s, s.Edges, func(id string, router *grpc.ClientConn) doctor.Response {
		ctx, cancel := context.WithTimeout(ctx, s.timeout)
		defer cancel()
		return doctor.CallEdge(ctx, adminv1.NewAdminServiceClient(router), id)
	})
}

// each stores the response of each process.
func each[P any](s *Survey, processes map[string]P, call func(string, P) doctor.Response) {
	var calls errgroup.Group
	calls.SetLimit(MaxCalls)
	for id, p := range processes {
		calls.Go(func() error {
			r := call(id, p)
			s.mu.Lock()
			defer s.mu.Unlock()
			s.Processes[id] = r
			return nil
		})
	}
	_ = calls.Wait() // each process has its own problem
}

// Combine is [doctor.Responses.Fleet] with the steps of messages. The reports of the fleet include
// the steps that only fail.
func Combine(r doctor.Responses) (doctor.Fleet, []steps.Summary) {
	fleet := r.Fleet()
	var processes []steps.Process
	for _, m := range fleet.Routers {
		processes = append(processes, steps.Process{ID: m.ID, Router: true, Node: r.Processes[m.ID].Node})
	}
	for _, e := range fleet.Edges {
		processes = append(processes, steps.Process{ID: e.ID, Node: r.Processes[e.ID].Node, Load: e.Report})
	}
	all := steps.Sum(processes)
	for _, step := range all {
		if f := step.Finding(); f != nil {
			fleet.Reports = append(fleet.Reports, doctor.Report{Finding: doctor.Finding{
				Check: doctor.Check(f.GetCheck()), Subject: f.GetSubject(), Text: f.GetText(), Meaning: f.GetMeaning(), Do: f.GetAdvice(),
			}})
		}
	}
	return fleet, all
}
