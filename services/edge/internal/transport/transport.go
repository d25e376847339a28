// Package transport has what WebSocket, long-poll and server-sent events share: the handshake, the interface [Conn] and
// the common part of its implementations. [Traits] lists how they differ.
//
// # The handshake
//
// A transport creates a [Request] for each client that connects. Package admit decides about it.
//
// # The common part of a connection
//
// [Duplex] is the part of a client's connection that is the same for all transports: the send queue, the pause, the
// end, and the calls of the handler. A transport adds a [Driver], and only reads, writes and closes.
//
// # Writing
//
// After [Driver.Flush], the transport writes [Duplex.Out]. It calls [Duplex.Drained] when the send queue is empty. That
// call may queue values of latest events, and then calls Flush.
//
// # Reading
//
// One goroutine at a time is the reader. It passes each message to [Duplex.Deliver], and waits for [Driver.Nudge] while
// [Duplex.Park] returns true. When the connection ends, the pause ends too: the reader delivers the messages that it
// still has, and calls [Duplex.Finish]. [Intake] lists these stages.
//
// # Locks
//
// [Duplex.Mu] may also guard fields of the transport. Only Open, Deliver and Finish call the handler, so a handler can
// call all other methods while it holds its own lock.
package transport

import (
	"context"
	"iter"
	"net/netip"
	"time"

	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/backoff"
	"github.com/skein-mesh/skein/services/edge/internal/latest"
)

// Conn is the connection of one client. All methods may be called from any
// goroutine, also from within the [Handler], and never block.
type Conn interface {
	latest.Outbox

	// ID is unique among the connections of this edge. The first is 1.
	ID() uint64
	// Info returns the current state of the connection.
	Info() Info
	// Handler returns the handler that [Admit] created. Until it exists, or if there is
	// none, Handler returns [NoHandler].
	Handler() Handler
	// Attach makes Handler return h before the function of [Admit] has returned it. The
	// server already lists the connection, so every later search finds h.
	Attach(h Handler)
	// Deflates reports whether the client accepts compressed frames, such as those of
	// [wsframe.Deflate]. It always accepts uncompressed frames.
	Deflates() bool
	// Send queues a frame. The frame must not be compressed unless Deflates returns
	// true. If the queue is full because the client reads too slowly, Send closes the
	// connection.
	Send(f wsframe.Frame)
	// HasRoom reports whether the send queue can take a frame that could also wait elsewhere, such as one of a replay.
	HasRoom() bool
	// Close closes the connection after all queued frames are sent. Only the first call
	// has an effect and returns true.
	Close(code wsframe.Code, reason string) bool
	// CloseAnnounced is Close with [wsframe.CodeRestart], but the client first receives the notice. The client may
	// leave as soon as it has the notice, so no message follows it, and the closing has begun by then.
	CloseAnnounced(notice wsframe.Frame, reason string) bool
	// SuspendOnMove names the joined topics before a close with [wsframe.CodeRestart]. A client that would discard
	// its unsent messages then first receives phx_error for each topic, and gets time to send them. It keeps later
	// pushes until it has joined again.
	SuspendOnMove(topics []string)
	// Pause stops the delivery of messages after the current one, until Resume. Calls
	// do not nest: one Resume ends any number of Pauses. When the transport cannot keep the
	// messages any longer, the handler receives up to 2 MiB of them during the pause.
	// Further ones are dropped.
	Pause()
	Resume()
}

// Info is the state of a connection.
type Info struct {
	ID        uint64 // ascending in the order of opening
	Transport Transport
	Mount     string     // path of the mount
	Address   netip.Addr // of the client
	Closing   bool       // closing has begun
	NoPending bool       // nothing is queued in either direction
	Age       time.Duration
	IdleTime  time.Duration // time since the last frame of the client; over long-poll, since the last poll ended
	Queued    int           // bytes in the send queue

	// AlwaysReturns is true if the client is known to reconnect after a move, unlike a hidden tab of phoenix.js.
	AlwaysReturns bool
}

// Handler receives the messages of one client. Only one goroutine at a time calls its
// methods. They must not block, because other clients share this goroutine.
type Handler interface {
	// Message handles a complete text or binary message. data is valid only during the
	// call.
	Message(op wsframe.Opcode, data []byte)
	// Frame handles a ping, a pong or a fragment of a message over WebSocket. A frame
	// costs the server nearly as much as a message, so rate limits should count both.
	Frame()
	// Closed is called exactly once, when closing begins or the connection is lost. The
	// messages that have arrived precede it, unless the connection was closed with
	// [wsframe.CodeGoingAway] or [wsframe.CodeInternal]. No Message follows.
	Closed(why phx.Ending)
	// TokenExpires returns the end of the client's token, which is zero for never, and whether the client has a
	// token. It may be called by any goroutine.
	TokenExpires() (time.Time, bool)
}

// Admit decides about a request. It returns a function that creates the handler of the
// connection, or a refusal. It may block until its context ends. It may be called
// concurrently.
type Admit func(context.Context, *Request) (func(Conn) Handler, backoff.Refusal)

// Server manages the connections of one transport.
type Server interface {
	// All yields the connections. Connections that open or close during the iteration
	// may be missing or already closed.
	All() iter.Seq[Conn]
	// Count returns the number of connections, including those that are closing.
	Count() int
	// Open returns the number of connections that are not closing.
	Open() int
	// Opened returns the number of connections since the start.
	Opened() uint64
	// Closed returns the number of connections that ended for a reason since the start.
	Closed(why phx.Ending) uint64
	// Refuse(true) rejects new clients with status 503 until Refuse(false). Open
	// connections stay open.
	Refuse(on bool)
}

// NoHandler ignores everything. Connections without another handler use it.
type NoHandler struct{}

// Message implements [Handler].
func (NoHandler) Message(wsframe.Opcode, []byte) {}

// Frame implements [Handler].
func (NoHandler) Frame() {}

// Closed implements [Handler].
func (NoHandler) Closed(phx.Ending) {}

// TokenExpires implements [Handler].
func (NoHandler) TokenExpires() (time.Time, bool) { return time.Time{}, false }
