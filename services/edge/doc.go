// Package edge serves the connections of clients, and connects them to the routers.
//
// # Data flow
//
// Package admit decides whether a client may connect to a mount. Packages socket and
// longpoll convert bytes to messages. Package protocol implements the channel
// protocol without I/O, and session carries out its decisions for one connection.
// Package hub stores the subscribers of each topic on this edge. Package uplink publishes
// messages to the router that owns the topic, and passes messages from routers to hub.
// Package callout calls handlers, and presence tracks the online users.
//
// Package report sends the load of the edge to presence instances. Package hints stores
// their responses: [Agent] reports the weight to HAProxy, and drain moves connections to
// other edges. The admin port shows whether the edge accepts clients. Routers can call an
// edge to disconnect clients, or to serve a long-poll request.
//
// # Goroutines
//
// With epoll, an idle socket has no goroutine. In addition to the goroutines of package
// socket, there are two for each router, four for each presence instance, one for each
// handler call in progress, one each in hub, uplink and drain, and those of the
// listeners. A session has no goroutine either: it continues on the one that has its
// next event, such as the reader of its socket. Deliveries only add frames to its send queue.
//
// # Overload
//
// A socket is closed with 1013 if its send queue exceeds Sockets.OutboxBytes and the client
// does not keep reading. If too many joins and pushes of a client are pending, the edge
// stops reading its socket for some seconds. A push fails with "overloaded" if that backlog
// lasts or the queue to the router is full, and with "unavailable" if the topic has had no
// owner for five seconds.
//
// The process reserves some descriptors and memory for itself. When clients have used the
// rest, the edge is full: new clients get status 503 immediately, and load balancers are
// informed by /readyz and the agent-check. Existing connections continue. See overload.
//
// # Stopping
//
// When the context of [Edge.Run] ends, the edge is not ready any more, and reports a
// drain to HAProxy. After Draining.Delay, load balancers have noticed this. Then the edge
// rejects new clients, and closes its connections with 1012 one after the other. It
// waits up to Draining.Calls for pushes and calls of handlers, and the uplink stops last.
// An operator can also drain an edge that keeps running, with skein
// drain. If the drain is cancelled, the edge accepts clients again.
package edge
