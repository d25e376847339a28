package uplink

import (
	"strings"
	"testing"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// An edge that starts rejects routers with an incompatible version. An edge that runs stays
// connected to them.
func TestOnlyTheFirstRouterMustBeCompatible(t *testing.T) {
	u := &Uplink{cfg: Config{Version: "1.2.0"}, core: newBench(t).core}
	hello := &meshv1.Hello{Id: "r1", Incarnation: 1, Version: "1.4.0"}
	starting := &receiver{link: &link{uplink: u}, stream: newRouterStream(true, 1<<20, nil)}
	if err := starting.greet(hello); err == nil || !strings.Contains(err.Error(), "router r1: versions 1.2.0 and 1.4.0 do not work together") {
		t.Errorf("an edge that starts: %v", err)
	}
	running := &receiver{link: &link{uplink: u, target: target{id: "r1"}}, stream: newRouterStream(false, 1<<20, nil)}
	if err := running.greet(hello); err != nil {
		t.Errorf("an edge that runs: %v", err)
	}
}
