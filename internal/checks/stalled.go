package checks

// StalledGate is the gate of the planner that closes when moves of clients have changed nothing. It does not open
// with time, so doctor reports it as [IgnoredHints], and commands stop waiting for the moves.
const StalledGate = "effect"

// StalledAdvice says how to open [StalledGate].
const StalledAdvice = "Turn off sticky sessions and hashing by address (ip_hash, balance source) in the load " +
	"balancer, and check that it lists all edges. Then run: skein rebalance apply"
