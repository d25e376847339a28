// Package pump moves messages between queues and bidirectional gRPC streams.
//
// gRPC allows one sender and one receiver per stream. Here, one goroutine is the
// only sender, and another one is the only receiver. They never wait for each
// other: if two peers stopped receiving while they send, flow control would block both
// forever.
//
// The sender never waits for more items. It lets the goroutines that are ready go first, and then packs
// all queued items into one message. So messages grow only while the process or the peer is busy.
//
// Both ends send a heartbeat every [HeartbeatInterval]. If nothing
// was received for [IdleTimeout], the stream is closed, even if TCP reports no error. The time
// in [Stream.Handle] does not count, because the receiver cannot hear its peer then.
// Only whole messages count, so a stream with large ones can leave this to the keepalive of gRPC,
// see [grpccall.Patient].
//
// # Within one process
//
// A [Bypass] lets the two ends of a gRPC stream in one process exchange their messages in memory.
//
// gRPC still opens and ends each stream, so interceptors, statuses and the stop of a server work as in a fleet. Only
// the messages take a [Pipe] beside it, which saves their encoding and the goroutines of HTTP/2.
package pump

import (
	"context"
	"errors"
	"io"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/failure"
	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/pkg/queue"
)

// Timeouts of a stream. The keepalive of a grpc-go client takes at least 10 s, which is
// too slow to detect an unresponsive peer.
const (
	HeartbeatInterval = time.Second
	IdleTimeout       = failure.Stream // the option failure_timeout can extend it
)

// Limits of one message. gRPC's own limit must be larger than MaxBatchBytes plus the
// largest item.
const (
	MaxBatchItems = 256
	MaxBatchBytes = 256 << 10
)

// ErrUnresponsive means that nothing was received from the peer for [IdleTimeout].
var ErrUnresponsive = errors.New("pump: peer is unresponsive")

// ErrLeaving is the status with which a router that stops as planned ends its streams. Edges of the neighbouring
// releases compare it, so its text must not change.
var ErrLeaving = status.Error(codes.Unavailable, "this router is leaving")

// Stream describes one end of a stream: what it sends, and how it handles received
// messages. Item is the type of queued items, Out the type of sent messages, and In the
// type of received messages.
type Stream[Item, Out, In any] struct {
	First     *Out               // sent before all other messages; nil for none
	Queue     *queue.Queue[Item] // items to send
	Size      func(Item) int     // approximate size of an item on the wire, in bytes
	Pack      func([]Item) *Out  // packs items, in order, into one message; must not keep the slice
	Cut       func([]Item) int   // returns how many of the first items may be in the same message, at least one; nil for all
	Heartbeat func() *Out        // returns a heartbeat message
	Handle    func(*In) error    // called by the receiver for one message at a time; an error ends the stream
}

// Client opens a stream and runs it until ctx ends, the stream breaks or Handle fails.
// Both directions have stopped when it returns. Client does not reconnect.
func (s Stream[Item, Out, In]) Client(
	ctx context.Context,
	open func(context.Context, ...grpc.CallOption) (grpc.BidiStreamingClient[Out, In], error),
) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	// Opening waits for the connection, which may never be established.
	timeout := failure.From(ctx)
	opening := time.AfterFunc(timeout.Extend(IdleTimeout), func() { cancel(ErrUnresponsive) })
	var request PipeRequest
	opened, err := open(ctx, &request)
	inTime := opening.Stop()
	if !inTime || err != nil {
		return errors.Join(err, context.Cause(ctx))
	}

	stream := ClientEnd(request.Pipe, opened)
	received := receive(stream.Recv, s.Handle)

	// Flow control may block the sender, so a timer detects an unresponsive peer.
	silence := newSilenceTimer(received, timeout, func() {
		if !grpccall.IsPatient(ctx) || received.messages.Load() == 0 {
			cancel(ErrUnresponsive)
		}
	})
	defer silence.stop()

	err = s.send(ctx, stream.Send, received)
	cancel(nil) // unblocks the receiver
	<-received.done
	return err
}

// Server runs an accepted stream until its context or ctx ends, the stream breaks or
// Handle fails. The receiver ends only when the RPC handler returns, so Handle may be
// called once after Server has returned. The same applies to a Send that an unresponsive
// peer blocks; the sender then ends without using s again.
func (s Stream[Item, Out, In]) Server(ctx context.Context, stream grpc.BidiStreamingServer[In, Out]) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(stream.Context(), func() { cancel(context.Cause(stream.Context())) })()

	end := ServerEnd(AcceptedPipe(stream.Context()), stream)
	received := receive(end.Recv, s.Handle)

	ended := make(chan error, 2)
	silence := newSilenceTimer(received, failure.From(ctx), func() {
		if !grpccall.IsPatient(ctx) {
			cancel(ErrUnresponsive)
			ended <- context.Cause(ctx)
		}
	})
	defer silence.stop()

	// The sender has its own goroutine, so that Server can return while Send is blocked. The lock ensures that the
	// sender does not use s after that.
	var busy sync.Mutex // held by the sender, except during Send
	abandoned := false  // guarded by busy
	busy.Lock()
	go func() {
		defer busy.Unlock()
		ended <- s.send(ctx, func(m *Out) error {
			busy.Unlock()
			err := end.Send(m)
			busy.Lock()
			if abandoned {
				return ErrUnresponsive
			}
			return err
		}, received)
	}()

	err := <-ended
	busy.Lock()
	defer busy.Unlock()
	abandoned = true
	return err
}

func (s Stream[Item, Out, In]) send(ctx context.Context, send func(*Out) error, received *receiver) error {
	heartbeat := time.NewTicker(HeartbeatInterval)
	defer heartbeat.Stop()
	failed := func() error { // Send returns only io.EOF; Recv returns the reason
		select {
		case <-received.done:
			return received.reason(ctx)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}

	if s.First != nil {
		if err := send(s.First); err != nil {
			return failed()
		}
	}

	var items []Item
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-received.done:
			return received.reason(ctx)
		case <-heartbeat.C:
			if err := send(s.Heartbeat()); err != nil {
				return failed()
			}
			continue
		case <-s.Queue.Ready():
		}

		// The scheduler runs a goroutine that was just woken first. Yielding lets other producers add their items.
		runtime.Gosched()
		items = s.Queue.Take(items)
		for rest := items; len(rest) > 0; {
			n := s.chunk(rest)
			if err := send(s.Pack(rest[:n])); err != nil {
				return failed()
			}
			rest = rest[n:]

			// A long queue must not hold back what only heartbeats carry.
			select {
			case <-heartbeat.C:
				if err := send(s.Heartbeat()); err != nil {
					return failed()
				}
			default:
			}
		}
	}
}

// chunk returns how many of the first items fit into one message, at least one.
func (s Stream[Item, Out, In]) chunk(items []Item) int {
	items = items[:min(len(items), MaxBatchItems)]
	if s.Cut != nil {
		items = items[:s.Cut(items)]
	}

	total := 0
	for i, it := range items {
		total += s.Size(it)
		if i > 0 && total > MaxBatchBytes {
			return i
		}
	}
	return len(items)
}

type receiver struct {
	done     chan struct{}
	err      error        // valid once done is closed; nil if the peer closed cleanly
	messages atomic.Int64 // messages received so far
	working  atomic.Bool  // on the latest of them
}

// reason returns why the stream of a finished receiver ended. If ctx has ended, this is
// the reason, because Recv then only reports the cancellation.
func (r *receiver) reason(ctx context.Context) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return r.err
}

func receive[M any](recv func() (*M, error), handle func(*M) error) *receiver {
	r := &receiver{done: make(chan struct{})}
	go func() {
		defer close(r.done)
		for {
			m, err := recv()
			r.messages.Add(1)
			if err == nil {
				r.working.Store(true)
				err = handle(m)
				r.working.Store(false)
			}
			if err != nil {
				if !errors.Is(err, io.EOF) {
					r.err = err
				}
				return
			}
		}
	}()
	return r
}

// silenceTimer calls a function if a receiver has waited for [IdleTimeout]. It checks
// this every [HeartbeatInterval].
type silenceTimer struct {
	timer *time.Timer
	done  atomic.Bool
}

func newSilenceTimer(r *receiver, timeout *failure.Timeout, expired func()) *silenceTimer {
	d := &silenceTimer{}
	last, idle := r.messages.Load(), time.Duration(0)
	ready := make(chan struct{})
	d.timer = time.AfterFunc(HeartbeatInterval, func() {
		<-ready // d.timer is assigned
		if d.done.Load() {
			return
		}

		count := r.messages.Load()
		silent := count == last && !r.working.Load()
		if !silent {
			last, idle = count, 0
		} else {
			idle += HeartbeatInterval
			if idle >= timeout.Extend(IdleTimeout) {
				expired()
				return
			}
		}
		d.timer.Reset(HeartbeatInterval)
	})
	close(ready)
	return d
}

func (d *silenceTimer) stop() {
	d.done.Store(true)
	d.timer.Stop()
}
