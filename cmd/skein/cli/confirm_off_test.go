package cli

import (
	"context"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

// survivor is a router that misses the routers x and y, and hears the router alive.
type survivor struct {
	adminv1.UnimplementedAdminServiceServer
	adminv1.UnimplementedAbsenceServiceServer

	id      string
	members *[]*adminv1.Member
}

func (s survivor) ListMembers(context.Context, *adminv1.ListMembersRequest) (*adminv1.ListMembersResponse, error) {
	return &adminv1.ListMembersResponse{Self: s.id, Members: *s.members}, nil
}

func (survivor) ConfirmOff(_ context.Context, req *adminv1.ConfirmOffRequest) (*adminv1.ConfirmOffResponse, error) {
	if slices.Contains(req.GetRouters(), "alive") {
		return nil, status.Error(codes.FailedPrecondition, "router alive still runs")
	}

	resp := &adminv1.ConfirmOffResponse{}
	for _, id := range []string{"x", "y"} {
		if req.GetAll() || slices.Contains(req.GetRouters(), id) {
			resp.Confirmed = append(resp.Confirmed, id)
		} else {
			resp.Absent = append(resp.Absent, id)
		}
	}
	return resp, nil
}

func startSurvivors(t *testing.T, ids string) map[string]string {
	t.Helper()
	members := &[]*adminv1.Member{}
	for id := range strings.FieldsSeq(ids) {
		address := serve(t, func(s *grpc.Server) {
			adminv1.RegisterAdminServiceServer(s, survivor{id: id, members: members})
			if id != "old" {
				adminv1.RegisterAbsenceServiceServer(s, survivor{})
			}
		})
		*members = append(*members, &adminv1.Member{Id: id, Role: adminv1.Role_ROLE_ROUTER, Address: address})
	}
	return map[string]string{"SKEIN_ROUTER": (*members)[0].GetAddress()}
}

func TestConfirmOff(t *testing.T) {
	const lastRound = "Only the first confirmation starts a last round." // a repetition gets the same response
	for _, c := range []struct {
		routers, args string
		code          int
		want          string
	}{
		{"a b", "x", 0, "Confirmed as off: x. " + lastRound + "\nThe rounds go on for y."},
		{"a b", "--all", 0, "Confirmed as off: x, y. " + lastRound + "\nNo further round is scheduled."},
		{"a b", "typo", 1, "No router misses \"typo\", so it causes no rounds.\nThe rounds go on for x, y."},
		{"a b", "alive", 1, "a has rejected the statement: router alive still runs"},
		{"a old", "x y", 1, "old: this process does not support the call"},
		{"a b", "x -o json", 0, `"ok": true`},
		{"a", "", 2, "give either the ids"},
		{"a", "x --all", 2, "give either the ids"},
	} {
		got := skein(t, startSurvivors(t, c.routers), "", append([]string{"confirm-off"}, strings.Fields(c.args)...)...)
		if got.code != c.code || !strings.Contains(got.stdout+got.stderr, c.want) {
			t.Errorf("%q: exit %d, want %d and %q\n%s%s", c.args, got.code, c.code, c.want, got.stdout, got.stderr)
		}
	}
}
