package choice

import (
	"context"
	"fmt"
	"strings"
	"testing"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

func TestDifferencesNeedAnEdgeOfEachGroup(t *testing.T) {
	edges := []*fleetv1.Edge{
		{Id: "b1"}, {Id: "g1", Group: Green}, {Id: "g2", Group: Green},
		{Id: "r1", Group: "red", State: fleetv1.EdgeState_EDGE_STATE_DRAINING},
	}

	for _, c := range []struct{ to, unanswered, want string }{
		{Green, "", "green differs from blue in these options: [max_joins: 1 instead of 2 token_secrets]  <nil>"},
		{Green, "g2", "That leaves out g2, which no router reaches. <nil>"},
		{Green, "g1 g2", "no router reaches g1, g2"},
		{Green, "b1", "no router reaches b1"},
		{"red", "", "group red has no edge that serves"},
	} {
		call := func(context.Context, *fleetv1.CompareOptionsRequest) (*fleetv1.CompareOptionsResponse, error) {
			return &fleetv1.CompareOptionsResponse{
				Options:    []string{"max_joins", "token_secrets"},
				Changes:    map[string]string{"max_joins": "1 instead of 2"},
				Unanswered: strings.Fields(c.unanswered),
			}, nil
		}

		d, err := CompareGroups(t.Context(), call, edges, Blue, c.to)
		if got := fmt.Sprint(d.Summary, " ", d.Lines, " ", d.Omitted, " ", err); !strings.HasSuffix(got, c.want) {
			t.Errorf("%s without %q: got %q, want %q", c.to, c.unanswered, got, c.want)
		}
	}
}
