// Package protocol is the server side of the Phoenix Channels protocol for one connection.
//
// A [Client] is a state machine. [Client.Step] takes one event, an [Input], and returns [Effects]. The package
// has no lock, clock, timer or goroutine, so a test can try every order of events.
//
// Each input has a method apply, in the file of its subject. A message of the client enters in waiting.go. A join
// continues in join_start.go, join.go and join_reply.go, and a push in push.go and push_handler.go.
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
// A channel whose socket closes or whose topic is lost is detached: the client receives nothing
// more, but the messages in the queue are still handled. A channel whose right ends refuses them
// (ending.go).
//
// # Order
//
// Nothing precedes the reply to a join, and no broadcast follows phx_close or phx_error. The reply
// to a push follows its broadcasts. Broadcasts do not pass this package: [GoLive] opens their way,
// and [Unsubscribe] closes it.
package protocol
