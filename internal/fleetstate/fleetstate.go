// Package fleetstate declares what gossip and the planner report to operators, because their own
// packages are frozen.
package fleetstate

// Gossip describes the gossip of a process.
type Gossip struct {
	Encrypted bool   // with a gossip key
	Loopback  bool   // only its own machine can reach it
	OnlyTCP   string // the addresses of the members that do not respond over UDP, with commas
}

// GateEffect is the gate that stays closed after moves have changed nothing. Unlike the other
// gates, it does not open with time.
const GateEffect = "effect"

// StalledAdvice says how to open [GateEffect].
const StalledAdvice = "Turn off sticky sessions and hashing by address (ip_hash, balance source) in the load balancer, " +
	"and check that it lists all edges. Then run: skein rebalance apply"
