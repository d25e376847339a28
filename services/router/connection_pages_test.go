package router_test

import (
	"slices"
	"testing"

	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// paging returns the answers of the only edge, whose connections have the ids from 1 to count.
func paging(edge string, count uint64) func(*meshv1.EdgeCall) *meshv1.EdgeResponse {
	const maxInspected = 1000 // as at a real edge

	return func(call *meshv1.EdgeCall) *meshv1.EdgeResponse {
		var later []uint64
		for id := call.GetInspect().GetAfter().GetId() + 1; id <= count && len(later) < maxInspected; id++ {
			later = append(later, id)
		}
		return holding(edge, count, later...)(call)
	}
}

func TestPagesReachAllConnectionsOfOneEdge(t *testing.T) {
	for name, c := range map[string]struct {
		connections uint64
		size        uint32
		want        []int
	}{
		"a short last page":     {5, 2, []int{2, 2, 1}},
		"a full last page":      {4, 2, []int{2, 2}},
		"one largest page":      {1000, 1000, []int{1000}},
		"several largest pages": {2001, 1000, []int{1000, 1000, 1}},
	} {
		t.Run(name, func(t *testing.T) {
			inFleet(t, 1, func(t *testing.T, f *fleet) {
				e, _ := f.calledEdge("e1", paging("e1", c.connections))
				defer e.stop()
				f.converge()

				var got []int
				req := &adminv1.ListConnectionsRequest{PageSize: c.size}
				for range len(c.want) + 1 {
					resp, err := f.nodes[0].admin().ListConnections(t.Context(), req)
					if err != nil {
						t.Fatal(err)
					}

					got = append(got, len(resp.GetConnections()))
					req.PageToken = resp.GetNextPageToken()
					if req.GetPageToken() == "" {
						break
					}
				}

				if !slices.Equal(got, c.want) {
					t.Errorf("the pages have %v connections, want %v", got, c.want)
				}
			})
		})
	}
}
