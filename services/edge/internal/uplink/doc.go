// Package uplink connects an edge to every router of the fleet.
//
// Each router reports its view of the fleet. The edge adopts the view that most routers
// report. It registers its topics with their owners under this view, and sends publishes to
// the owner of their topic. After a change of the view, it registers only the topics that
// have a new owner. Messages from the routers go to the hub of the edge.
//
// # Terms
//
//   - An interest tells a router that this edge has subscribers of a topic. A step is one numbered message that adds
//     or removes interests, and a ping is an empty one. An announcement is the series of steps after a new stream or view.
//   - A delivery is a broadcast that a router sends to this edge. The router numbers its deliveries within a session,
//     which can span several streams.
//   - A seed is an address from the option routers. A bootstrap stream goes to a seed, only to learn a view. A regular
//     stream goes to a router from a view, and carries the traffic. Either is attached from its first view to its end.
//   - A group is a set of routers that know each other through gossip. The edge serves one group, but a wrong seed can
//     lead to another. A finding reports such a problem to operators.
//
// # Parts
//
// The type core makes all decisions, with the parts that core.go lists. It does no I/O, starts no goroutine, and
// receives the time in periodic ticks. The type link manages one connection: a goroutine for each router connects, runs
// the stream, and reconnects after an error. The type prober looks for routers that are outside the fleet. reports.go
// has the edge's reports about routers, and disconnects.go finds out whether the edge has missed a disconnect.
//
// # Order
//
// The publishes of a topic go to one router at a time. When another router becomes the
// owner, new publishes wait until the earlier ones have a response or their stream breaks.
// If a stream breaks, all publishes fail that the router may have received, unless a history
// can recognize a retry by its key.
//
// A router sends the delivery of a publish before its acknowledgement. [Uplink.FlushUntil] gives the same order to
// broadcasts that a router has published for a handler. The hub can keep the deliveries of a large topic in a backlog.
// Fences do not wait for it, because later messages stay behind it, and later subscribers receive nothing from it.
//
// # Lost messages
//
// A new stream to a router continues after the last delivery of the previous one. If that is
// impossible and messages may be missing, the edge reports a gap in the router's topics, so that the clients rejoin
// unless a history has the messages. undelivered.go decides this for streams that have ended ([Local.Interrupt]), and
// reach.go for owners that the edge cannot reach ([Local.Fail]).
//
// # Calls
//
// Routers can call the edge; see [Calls]. Each call has its own goroutine, so a waiting poll
// does not block the stream. Only a few responses can be queued at the same time, so that
// publishes do not wait long behind them. When a stream ends, its calls are cancelled.
//
// # Locks
//
// The core has one mutex. While it is held, the core locks only bounded queues. Methods of
// core return callbacks (results, confirmations, failures) as effects. The caller runs them
// after the mutex is released.
//
// # Histories
//
// A [HistoryReader] reads the histories of topics for the hub and the sessions of an edge. It combines the reads of a
// topic: when many clients reconnect at the same time, the owner of the topic receives only a few calls.
// history_queue.go limits the requests in progress.
package uplink
