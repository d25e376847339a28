package exchange

import (
	"testing"
	"time"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// Otherwise one edge that has used its fallback would make the users of a whole site reconnect.
func TestTalliesOfOtherSitesAreIgnored(t *testing.T) {
	x := New(Options{ID: "r1", Site: "eu", Now: time.Now})
	x.LearnTallies([]*meshv1.Tally{{Router: "r2", Site: "eu", Latest: 1}, {Router: "r3", Site: "us", Latest: 1}})
	if got := x.Tallies().All(time.Now()); len(got) != 1 || got[0].GetRouter() != "r2" {
		t.Errorf("got %v, want only the tally of r2", got)
	}
}
