// Package stalled has the texts with which the planner, doctor and the command line report that
// moves of clients have changed nothing.
package stalled

// Gate is the gate of the planner that then stays closed. Unlike the other gates, it does not open with time.
const Gate = "effect"

// Advice says how to open [Gate].
const Advice = "Turn off sticky sessions and hashing by address (ip_hash, balance source) in the load balancer, " +
	"and check that it lists all edges. Then run: skein rebalance apply"
