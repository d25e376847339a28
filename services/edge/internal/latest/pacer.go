package latest

import (
	"time"

	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/backlog"
)

// Tick is the longest time between two calls of [Pacer.Release] while values wait.
const Tick = 250 * time.Millisecond

const (
	// patience is the time for which values wait before newer ones replace them. A fast client needs
	// less for a burst, and so receives all of it. Once values replace each other, they continue to do so
	// until the client has kept up for this time.
	patience = int64(time.Second)
	// overdue is the time after which some values pass although pongs are missing, or although other
	// frames keep the send queue busy.
	overdue = int64(5 * time.Second)
	// unmeasuredRoom is the length of the send queue from which values wait, if no window applies.
	unmeasuredRoom = 16 << 10
)

// Pacer moves the values of one client to its send queue.
//
// A value passes at once only if none waits. Waiting values are all kept at first, and replace each other after
// [patience], or above their limit of bytes.
type Pacer struct {
	out     *backlog.Queue
	waiting Queue
	window  *window // nil if the transport has no pings

	since    int64 // when values began to wait
	released int64 // when a waiting value last entered the send queue, or else since
	queued   int   // upper bound for the bytes of values and pings in the send queue
}

// NewPacer returns the pacer of a send queue.
func NewPacer(out *backlog.Queue) *Pacer { return &Pacer{out: out} }

// Measure makes the pacer send pings, whose pongs show how much the client has read. answers is set if the client has
// answered [Greeting].
func (p *Pacer) Measure(now int64, answers bool) {
	p.window = newWindow(now, answers, p.out.Delivered()+p.out.Cost())
}

// Greeted records that the client has answered [Greeting].
func (p *Pacer) Greeted() { p.window.answers = true }

// Pong reports whether a pong answers a ping of the pacer. Call [Pacer.Release] afterwards.
func (p *Pacer) Pong(now int64, payload []byte) bool {
	return p.window != nil && p.window.pong(now, payload)
}

// Waiting returns the size of the waiting values in bytes.
func (p *Pacer) Waiting() int { return p.waiting.Cost() }

// Behind reports whether newer values replace waiting ones.
func (p *Pacer) Behind() bool { return p.waiting.Len() > 0 && p.waiting.Replaces() }

// Queued returns how much of the send queue does not count towards its limit, so that values never close a
// connection.
func (p *Pacer) Queued() int { return min(p.queued, p.out.Cost()) }

// Add sends v, or lets it wait.
func (p *Pacer) Add(now int64, v Value, l backlog.Limits) {
	if p.waiting.Len() == 0 {
		if p.mayPass(now, l) {
			p.pass(now, v)
			return
		}

		if now-p.released > patience {
			p.waiting = Queue{} // the client has kept up, so the queue stops replacing
		}
		p.since, p.released = now, now
	}

	limit := backlog.Burst * l.Bytes
	memoryIsShort := p.waiting.Cost() > l.Bytes && l.Scarce != nil && l.Scarce()
	if memoryIsShort {
		limit = l.Bytes
	}
	p.waiting.Add(v, limit)
	p.Release(now, l)
}

// Release moves waiting values to the send queue, as far as the client keeps up.
func (p *Pacer) Release(now int64, l backlog.Limits) {
	p.queued = p.Queued()
	if p.waiting.Len() == 0 {
		return
	}

	if p.window.undecided(now) { // a client that answers no pings may still be fast
		p.since = now
	}
	if now-p.since >= patience {
		p.waiting.Replace()
	}

	forcedBytes := 0
	if now-p.released >= overdue && p.out.HasRoom(l) {
		forcedBytes = minWindow
	}
	for p.waiting.Len() > 0 {
		passes := forcedBytes > 0 || p.mayPass(now, l)
		if !passes {
			break
		}

		v := p.waiting.Pop()
		forcedBytes -= v.Frame.Len()
		p.released = now
		p.pass(now, v)
	}
	p.ping(now) // the window may have become smaller than what followed the last ping
}

// Finish moves the latest values to the send queue of a connection that is about to close, as far as they fit.
func (p *Pacer) Finish(l backlog.Limits) {
	p.waiting.Replace()
	for p.waiting.Len() > 0 {
		v := p.waiting.Pop()
		if p.out.HasRoom(l) {
			p.out.PushLast(v.Frame)
		} else {
			v.Owner.Dropped()
		}
	}
}

// Forget removes the waiting values of a channel.
func (p *Pacer) Forget(o Owner) { p.waiting.Forget(o) }

// mayPass reports whether the client keeps up: the send queue is short, and the window, if it applies, is open.
func (p *Pacer) mayPass(now int64, l backlog.Limits) bool {
	room := l.Bytes / 4
	if p.window.measures(now) {
		return p.out.Cost() < room && p.window.open(now)
	}
	return p.out.Cost() < min(room, unmeasuredRoom)
}

func (p *Pacer) pass(now int64, v Value) {
	p.push(v.Frame)
	if p.window != nil {
		p.window.sent += v.Frame.Len()
		p.ping(now)
	}
}

func (p *Pacer) ping(now int64) {
	if !p.window.measures(now) {
		return
	}
	f, due := p.window.nextPing(now)
	if due {
		p.push(f)
	}
}

func (p *Pacer) push(f wsframe.Frame) {
	p.queued = p.Queued() + f.Len() + backlog.Overhead
	p.out.PushLast(f)
}
