// Package exchange connects the parts of a router that decide about a broadcast. A publish
// passes each of them once, see publish.go:
//
//	route        package route orders it here, forwards it to the owner, or buffers it
//	append       package topiclog gives it a position, if its topic has a history
//	fan out      package fanout queues it for edges, routers and backends
//	acknowledge  its [publish.Origin] receives the outcome
//
// Package ownership decides which topics this router orders.
//
// The exchange does no I/O, starts no goroutine and reads only the clock in [Options]. It
// sends through [EdgeStream], [publish.Link], [publish.Origin] and [fanout.Sink]. It calls their methods with a
// lock held, so these methods must only push to bounded queues.
//
// # Terms
//
//   - An edge holds the connections of clients. A backend is an application that publishes or subscribes at a router.
//   - A peer is another router of this site. A [Bridge] connects the site with others.
//   - The view lists the members of the fleet, and so determines the owner of each topic. The owner orders the topic:
//     it decides the sequence of its messages. A suspect is a router that owns nothing until it has reconnected.
//   - An incarnation tells processes with the same id apart. A later process has a higher one.
//   - An interest is a topic that an edge has registered here. The edge is synced once it has registered all of them.
//     A flood is a delivery to an edge regardless of its interests.
//   - A fence is a marker that a receiver sends back after it has processed all earlier messages.
//   - A log is the history of one topic. A position in it is an epoch and an offset, and the head is the latest one.
//
// # Order
//
// The topics are divided into groups. The lock of a group covers ordering and every push for
// its topics. All edges therefore receive the messages of a topic in the same order, and a
// publisher receives its own message before the acknowledgement. Changes that affect all
// topics, such as a new view or stream, exclude all groups for a moment.
//
// # View changes
//
// When an exchange adopts a new view, it does three things:
//
//  1. It stops ordering the topics that it no longer owns.
//  2. It sends a fence to each edge and to each router whose backends subscribe here. They
//     return the fence after they have processed all earlier messages.
//  3. It sends released to the other routers.
//
// A new owner buffers the publishes of a topic until every previous owner has released it
// or is disconnected. This takes at most [ownership.ReleaseTimeout].
//
// # Time
//
// The caller must call [Exchange.Tick] every [IdleInterval], even if nothing happens: the exchange takes a pause of
// [ownership.HangTime] for a hang of the process, and gives up its topics. After [Exchange.NeedsTick] has delivered or Tick has
// returned true, the interval is [TickInterval], until Tick returns false.
package exchange
