// Package protocol is the server side of the Phoenix Channels protocol for one connection.
//
// A [Client] is a state machine. [Client.Step] takes one event, an [Input], and returns [Effects]. The package
// has no lock, clock, timer or goroutine, so a test can try every order of events.
//
// A [Channel] has four parts with their own state: a [header] encodes its frames, [access] has its token and its
// handler's decision, [listing] its entry in the presence list, and [work] its queue.
//
// Each input has a method apply, in the file of its subject. A message of the client enters in waiting.go. A join
// continues in join_start.go, join.go and join_reply.go, and a push in push.go and push_handler.go.
//
// # Terms
//
//   - The executor is the caller of Step. It carries out the effects, and passes their results back as inputs.
//   - The hub has the subscribers of each topic on this edge. A gate stands between the hub and one channel. It buffers
//     broadcasts during the join and, in a topic with a history, lets each pass once and in order.
//   - A cursor is a client's position in a history, and a page is the result of one read. A replay sends a channel what
//     it has missed. Afterwards the channel is live: it receives broadcasts as they arrive.
//   - A handler is application code that decides about joins and pushes. Assigns are its state, which the edge keeps.
//   - A push is relayed if the edge publishes it without a handler. Its key, if any, lets the client retry it safely.
//   - A message is shed if it finds no room to wait: the edge drops its payload and refuses it.
//   - A grant is the content of a verified token, and a login has the claims from a connect handler. A guest has no
//     user. A client can state which user it expects to be, and the edge then rejects any other.
//   - Rules are open if every client may join. The grace time lets a client replace an expired or revoked token.
//   - A kick is a backend's order to end channels or a socket. A move closes a socket so that its client reconnects.
//
// # Time
//
// There is no list of timers. Code that finds a deadline in the future requests a [Tick], and each tick checks the
// deadlines again. [step.reachedOrWake] and [step.wakeAfter] make these requests, so a condition that calls them
// has an effect.
//
// # Waiting
//
// There is one way to wait. A channel that waits for a token, a router, a handler or a history is
// busy, and later messages for its topic stay in its queue (waiting.go). Other topics and
// heartbeats continue. Only relayed pushes without a key are in flight together. If too much
// waits, the connection is paused, and the client's later messages stay in the kernel.
//
// # Endings
//
// A channel whose socket closes or whose topic is lost is detached: the client receives no more
// broadcasts, but the messages in the queue are still handled. A channel whose right ends refuses them
// (ending.go). A channel that has only missed broadcasts is warned: it continues until its next join (warning.go).
//
// # Order
//
// Nothing precedes the reply to a join, and no broadcast follows phx_close, or a phx_error that is no warning. The
// reply to a push follows its broadcasts. Broadcasts do not pass this package: [GoLive] opens their way,
// and [Unsubscribe] closes it.
package protocol
