package cli

import (
	"strings"
	"testing"

	"google.golang.org/grpc"

	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

// routerGroup serves routers that know each other, and returns their addresses.
func routerGroup(t *testing.T, ids ...string) (addresses []string) {
	t.Helper()
	members := &[]*adminv1.Member{}
	for _, id := range ids {
		p := &patient{self: id, members: members}
		address := serve(t, func(s *grpc.Server) { adminv1.RegisterAdminServiceServer(s, p) })
		*members = append(*members, &adminv1.Member{Id: id, Address: address, Role: adminv1.Role_ROLE_ROUTER})
		addresses = append(addresses, address)
	}
	return addresses
}

func TestDoctorAndMembersAskEveryAddress(t *testing.T) {
	fleet, pair, copied := routerGroup(t, "r1", "r2"), routerGroup(t, "r3", "r4"), routerGroup(t, "r1")
	for name, c := range map[string]struct {
		addresses []string
		groups    string
	}{
		"one fleet":        {fleet, ""},
		"a spare address":  {[]string{fleet[0], unusedAddress(t)}, ""},
		"another spelling": {[]string{fleet[0], "passthrough:///" + fleet[1]}, ""},
		"two halves":       {[]string{fleet[0], pair[0], pair[1]}, "[r1 r2] and [r3 r4]"},
		"a copy is first":  {[]string{copied[0], fleet[1]}, "[r1] and [r1 r2]"},
	} {
		for _, args := range [][]string{{"doctor", "--for", "0s"}, {"members"}} {
			out := skein(t, nil, "", append(args, "--router", strings.Join(c.addresses, ","))...).stdout
			got, want := strings.Count(out, c.groups+" do not know each other"), min(len(c.groups), 1)
			if got != want || !strings.Contains(out, "router") {
				t.Errorf("%s: %s names %d splits, want %d:\n%s", name, args[0], got, want, out)
			}
		}
	}
}
