// Package router implements a router. A router owns a part of the topics, orders their
// messages, and sends them to edges and backends.
//
// # Messages
//
// Package attach receives publishes from edges, package peers from other routers, and
// package api from backends. All three pass them to package exchange, which knows the
// owner of each topic. If this router is the owner, the exchange pushes the message to
// the queues of edges, routers and backends. Otherwise it forwards the message once to
// the owner. The pump of each stream sends the messages of its queue.
//
// Package httpapi serves backends over HTTP. It calls the methods of package api as
// functions. Like the calls at the gRPC port, these pass the chain in chain.go, which
// checks the API key, writes the audit log, and waits for the fleet.
//
// Two calls do not pass the exchange: the router sends a Disconnect of a backend to all
// edges, and a Poll of one edge to another edge. Both use the streams of the edges. The exchange
// only says which edges must confirm a Disconnect, and which peers can relay it.
//
// Package handlers passes calls of edges to backends. It is independent of the other
// packages.
//
// # Lifecycle
//
// A router is joining until all edges and routers are connected to it. This takes at most
// [JoinTime], unless routers that it reaches do not connect to it.
// Then it is ready, or in standby while its peers reach the history store better.
// When its context ends, it is leaving: it hands over its
// interest entries to the new owners, and waits up to [LeaveTime] until all publishers
// use these owners. Then it leaves the gossip cluster and closes its streams.
//
// # Goroutines
//
//   - Two per attached edge and per accepted router: the handler of gRPC, which sends, and the
//     receiver of the pump.
//   - Two per link to another router.
//   - Three per stream of calls of handlers, and one per call.
//   - One per call of a backend. A Disconnect has one more per edge.
//   - One each for the membership, for the clock of the exchange, for the log of lost
//     histories, and for the lifecycle.
//
// # Overload
//
// If the queue of an edge or a router is full, a delivery to it is dropped and counted.
// Other receivers still get it, but once a quarter of the edges of a topic are congested,
// its publishes are rejected. A subscription of a backend that reads too slowly is
// closed. A publish is rejected if the queue to the owner is full, and a call to a
// backend is rejected if too many are in progress. Publishes that wait for a view change
// are limited in size and time.
package router
