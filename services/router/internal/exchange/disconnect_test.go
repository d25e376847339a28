package exchange

import (
	"testing"
	"time"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// Otherwise one edge that has used its fallback would make the users of a whole site reconnect.
func TestDisconnectsOfOtherSitesAreIgnored(t *testing.T) {
	d := &Disconnects{locks: &locks{now: time.Now}, site: "eu"}
	d.Learn([]*meshv1.Tally{{Router: "r2", Site: "eu", Latest: 1}, {Router: "r3", Site: "us", Latest: 1}})
	if got := d.Latest.All(time.Now()); len(got) != 1 || got[0].GetRouter() != "r2" {
		t.Errorf("got %v, want only that of r2", got)
	}
}
