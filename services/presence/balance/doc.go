// Package balance plans the rebalancing. It computes how many connections each edge
// should have, the weights for load balancers, and how many connections each edge should
// move. It does no I/O, and the caller passes the time.
//
// A rollout moves the clients of one group of edges, its source, to another group. Package choice explains the chosen
// and the waiting group of a blue-green deployment, and the abort and the canary of a rollout.
//
// # Data flow
//
// A [Planner] processes a [Sample] of the fleet every second:
//
//	fleet.go      finds the edges that serve or drain, their versions and groups
//	silence.go    remembers edges that have stopped reporting, but still have their clients
//	moves.go      computes the target, surplus and deficit of each edge, and its moves
//	weight.go     computes weights that send new clients to edges with a deficit
//	flow.go       counts how many moved clients reconnected, and to which edges
//	series.go     decides when moved clients that have not reconnected count as gone
//	progress.go   stops moves that change nothing
//	gate.go       finds the reasons to wait with moves
//	membership.go tracks the edges that start, stop and drain
//	canary.go     lets a paused rollout move a few clients once
//	edge_load.go  lowers the share of edges that need more CPU or memory
//	plan_run.go   starts, ends and records rebalance runs
//	absence.go    counts the clients of recent runs that did not reconnect
//	planner.go    combines the results into hints for the edges
//
// # Minimum number of moves
//
// An edge with more connections than its target must lose its surplus. So the sum of all
// surpluses is the minimum number of moves. This minimum is enough if every moved client
// reconnects to an edge with a deficit. For this reason, the edges publish the new
// weights first, and moves start only after all load balancers had time to read them.
//
// # State
//
// A hint contains a total, not a command (decision 0012), and every step computes the
// plan again from the current reports. So a new planner needs no state of its
// predecessor. It starts with an empty history, and measures again whether load balancers
// follow the weights.
//
// # Election
//
// [Elect] selects the presence instance that plans the rebalancing. There is no vote: each member applies the same rule
// to the list of members. If the lists differ for a moment, two instances may plan, so plans must be idempotent.
//
// # Load reports
//
// [Reports] stores the last load report of each edge for the time of a lease.
//
// Each edge reports only its own connections, so their sum is exact as of the last reports. Three kinds of reports are
// ignored: those of an earlier incarnation of an edge, those of a stream that the edge has replaced, and those with an
// expired lease. Clocks of other machines are never compared.
package balance
