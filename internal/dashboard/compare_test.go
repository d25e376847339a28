package dashboard

import (
	"fmt"
	"strings"
	"testing"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

func TestAComparisonSaysWhatItDoesNotKnow(t *testing.T) {
	edges := []*fleetv1.Edge{
		{Id: "b1"}, {Id: "g1", Group: "green"}, {Id: "g2", Group: "green"},
		{Id: "r1", Group: "red", State: fleetv1.EdgeState_EDGE_STATE_DRAINING},
	}
	for _, c := range []struct{ to, unanswered, want string }{
		{"green", "", "{[origins] []} <nil>"},
		{"green", "g2", "{[origins] [That leaves out g2, which no router reaches.]} <nil>"},
		{"green", "g1 g2", "unknown, because no router reaches g1, g2"},
		{"green", "b1", "unknown, because no router reaches b1"},
		{"red", "", "unknown, because group red has no edge that serves"},
	} {
		resp := &fleetv1.CompareOptionsResponse{Options: []string{"origins"}, Unanswered: strings.Fields(c.unanswered)}
		got := fmt.Sprint(comparisonOf(resp, edges, "blue", c.to))
		if !strings.Contains(got, c.want) {
			t.Errorf("%s without %q: got %q, want it to contain %q", c.to, c.unanswered, got, c.want)
		}
	}
}
