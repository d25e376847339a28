package assembly

import "testing"

// tests/compose checks the ids of real containers.
func TestOnlyANameOfComposeReplacesTheHostName(t *testing.T) {
	const id = "8aad3983ab95-249247"
	for container, want := range map[string]string{
		"compose-edge-2.compose_front.":   "edge-2-249247",
		"my-fleet_edge_12.my-fleet_mesh.": "edge-12-249247",
		"compose-eu-edge-1.compose_eu.":   "edge-1-249247",
		"compose-edge-run-1a2b.compose.":  id,
		"compose-gateway-1.compose_mesh.": id,
		"happy_turing.mesh.":              id,
		"ip-172-17-0-2.ec2.internal.":     id,
	} {
		if got := withReplica(id, "edge", container); got != want {
			t.Errorf("%s: got %s, want %s", container, got, want)
		}
	}
}
