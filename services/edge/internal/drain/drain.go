// Package drain closes connections so that their clients reconnect to another edge.
//
// # Rebalancing
//
// While the edge serves clients, [Drain.Run] closes the number of connections that hints
// require, and connections older than [Config.MaxLifetime]. It closes them one after the
// other, limited to a rate. A connection with pending requests is spared until they are
// complete, unless it stays busy for longer than a request can take.
//
// # Drain
//
// A drain closes all connections. It starts when the context of Run ends,
// or by a command of an operator. The edge immediately reports that it is not
// ready. After [Config.Delay], load balancers have noticed this. Then the edge rejects
// new clients, and closes all connections at a constant rate. Connections with pending
// requests are last. The drain is complete when the pushes that these connections have left
// behind are handled, or after [Config.Calls]. A drain by an operator can be
// cancelled, and the edge serves clients again.
//
// # Handlers
//
// A moved client calls handlers when it returns, so [Deps.Admit] can delay its move. A rebalance
// waits without a limit, and a drain until it would miss [Config.Deadline].
//
// # Paced moves
//
// Clients pause for a random time before they reconnect. [Deps.MovePaced] spares them that, unless a
// drain has become too fast for its handlers, or closes its connections in a burst.
//
// # Goroutines
//
// Only the goroutine of Run closes connections.
//
// # The pacer
//
// The [Pacer] decides how fast an edge moves clients, so that handlers admit them again without a long queue. Drains,
// rebalances, rollouts and reloads all call [Pacer.Admit] before they send a client away, and each of them has its own
// deadline for a refusal.
//
// While clients move, [Poller] reads the queues of the handlers from all routers. The pacer spends a budget of calls
// for each handler, whose rate is the lower of two:
//
//   - A ramp starts low and doubles every second, because an idle handler's last known capacity
//     may be far from the present one, and a moved client needs up to a second to arrive.
//   - The edge's share of the capacity, scaled by the length of the queue: above the share while the
//     queue is empty, because the reported capacity is only an estimate, and zero at [maxWait].
//
// docs/decisions/0036-moves-follow-the-handlers.md has the reasons.
package drain

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/skein-mesh/skein/internal/solo"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/services/edge/internal/live"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
)

// Config configures a drain.
type Config struct {
	Delay       time.Duration // time for load balancers to notice the drain
	Spread      time.Duration // maximum time over which the disconnects are spread
	Even        bool          // use all of Spread, even for few connections
	Deadline    time.Duration // time to which waiting for handlers may extend Spread
	Wait        time.Duration // maximum time for clients to respond to the close
	Timeout     time.Duration // longest call of a handler, with its wait; busy connections stay open as long, within Spread
	Calls       time.Duration // maximum wait for [Deps.Work] after the last connection
	MaxLifetime time.Duration // of a connection, with a variation of 10 %; 0 for no limit
}

// Validate reports all errors in c.
func (c Config) Validate() error {
	var errs []error
	for _, v := range []struct {
		name  string
		value time.Duration
	}{{"drain-delay", c.Delay}, {"drain-spread", c.Spread}, {"drain-deadline", c.Deadline}, {"drain-wait", c.Wait}, {"drain-calls", c.Calls}} {
		if v.value < 0 {
			errs = append(errs, fmt.Errorf("%s: must not be negative, got %s", v.name, v.value))
		}
	}

	if c.MaxLifetime != 0 && c.MaxLifetime < minLifetime {
		errs = append(errs, fmt.Errorf("max-lifetime: must be 0 or at least %s, got %s", minLifetime, c.MaxLifetime))
	}
	return errors.Join(errs...)
}

// longest returns the maximum time from the first to the last disconnect.
func (c Config) longest() time.Duration { return max(c.Spread, c.Deadline) }

// minLifetime prevents that clients reconnect all the time.
const minLifetime = time.Minute

// Deps are the dependencies of a drain. All functions may be called concurrently.
type Deps struct {
	Conns         iter.Seq[Conn]                                        // all connections, including closing ones
	Open          func() int                                            // returns the number of connections that are not closing
	Remaining     func() int                                            // returns the number of connections, including closing ones
	Refuse        func(on bool)                                         // rejects new clients
	StopListening func()                                                // closes the listener, so that load balancers notice that the edge has stopped
	NeedsListener func() bool                                           // reports whether connected clients still send HTTP requests; may be nil
	Work          func() int                                            // returns the number of calls and closed sessions that are not complete; may be nil
	MoveTarget    func(now time.Time) (movedUntil uint64, rate float64) // returns how many connections hints want to move in total, and the rate; rate 0 stops moves
	Admit         func(Conn) (handler string, ok bool)                  // reports whether the handlers have room for a client, or else names one that has none; may be nil
	MovePaced     func(c Conn, reason string) bool                      // replaces [Conn.Move] if the client needs no pause before it returns; may be nil
	Abandon       func()                                                // ends the wait for closing connections; only [Drain.Prepare] needs it
	Changed       func()                                                // called after a drain has started or was cancelled
	Log           *slog.Logger
	Meter         metric.Meter
}

// Cause is the reason of a drain. An edge can have several causes at the same time.
type Cause uint8

// The causes.
const (
	Stop  Cause = iota // the process stops
	Order              // command of an operator, received from presence
	causeCount
)

// String returns the cause for logs.
func (c Cause) String() string { return [causeCount]string{"stop", "order"}[c] }

// Drain drains one edge. All methods may be called concurrently. Run must be called only
// once.
//
// The edge drains while at least one cause is set. Run then takes it through these states:
//
//   - It waits for load balancers until [Config.Delay] has passed. There is no sweep yet.
//   - It rejects new clients, and a sweep closes the connections.
//   - It waits for the work that they have left behind. The field emptied has the start of this wait.
//   - It is empty, and stays so until the drain is cancelled.
//
// A drain can be cancelled and another one started between two steps. Drains have numbers, so that the new one does
// not inherit the sweep or the completion of the old one.
type Drain struct {
	// Static after construction.
	cfg        live.Value[Config]
	deps       Deps
	wake       chan struct{} // wakes up Run; capacity 1
	unregister func()

	closes [reasons]atomic.Uint64
	limit  limit

	// mu guards the fields below.
	mu     sync.Mutex
	causes [causeCount]bool
	since  time.Time // start of the current state, draining or serving
	drains uint64    // number of drains

	prepared *solo.Process // set by [Drain.Prepare]

	// Owned by Run.
	moves          *line
	recycles       *line
	sweep          *sweep    // nil while no drain closes connections
	drain          uint64    // number of the drain that the sweep belongs to
	swept          time.Time // start of the first sweep of this drain
	deadline       time.Time // for the last disconnect of this drain
	emptied        time.Time // since when the drain waits for work; zero before
	empty          bool      // the drain is complete
	listenerClosed bool      // the listener is closed; see work.go
	logged         time.Time // last time when the progress was logged

	stopped          bool          // the context of Run has ended
	solo             *solo.Process // the value of prepared at that time; nil unless this is the only edge
	closeWaitLimited bool          // [Drain.limitCloseWait] has started its timer
}

// New returns the drain of a serving edge. cfg must be valid.
func New(cfg Config, deps Deps) (*Drain, error) {
	d := &Drain{cfg: live.Fixed(cfg), deps: deps, wake: make(chan struct{}, 1), since: time.Now()}
	call := func() time.Duration { return d.cfg().Timeout }
	d.moves = &line{
		reason: rebalanced, conns: deps.Conns, end: d.end, admit: d.admitMove, call: call, pause: walkPause, limit: walkTakes,
	}
	d.recycles = &line{
		reason: recycled, conns: deps.Conns, end: d.end, call: call, pause: recycleInterval, limit: math.MaxInt,
	}

	var err error
	d.unregister, err = d.observe(deps.Meter)
	return d, err
}

// Moved returns how many connections were closed because of hints.
func (d *Drain) Moved() uint64 { return d.closes[rebalanced].Load() }

// Wake makes Run check the hints immediately.
func (d *Drain) Wake() {
	wait.Wake(d.wake)
}

// Draining reports whether the edge drains, and the start time of this state.
func (d *Drain) Draining() (draining bool, since time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.draining(), d.since
}

// draining reports whether any cause is set. The caller holds mu.
func (d *Drain) draining() bool { return d.causes != [causeCount]bool{} }

// Set starts a drain for a cause, or cancels it.
func (d *Drain) Set(cause Cause, on bool) {
	d.mu.Lock()
	before := d.draining()
	d.causes[cause] = on
	after := d.draining()
	if before != after {
		d.since = time.Now()
		if after {
			d.drains++
		}
	}
	d.mu.Unlock()

	if before == after {
		return
	}
	if after {
		d.deps.Log.Info("draining", "connections", d.deps.Open(), "cause", cause.String())
	} else {
		d.deps.Log.Info("drain cancelled", "connections", d.deps.Open())
	}
	d.deps.Changed()
	d.Wake()
}

// forever is the wait of Run if only a wake-up can change something.
const forever = time.Hour

// Run moves and drains connections until ctx ends. Then it drains the edge permanently,
// and returns when all connections are closed or the timeout has passed.
func (d *Drain) Run(ctx context.Context) error {
	defer d.unregister()

	next := time.After(0)
	stop := ctx.Done()
	for {
		select {
		case <-stop:
			d.Set(Stop, true)
			d.mu.Lock()
			stop = nil
			d.stopped, d.solo = true, d.prepared
			d.mu.Unlock()
			if d.empty {
				d.emptied = time.Time{} // the time of an earlier drain does not count
			}
		case <-d.wake:
		case <-next:
		}

		wait := d.step(time.Now())
		d.limitCloseWait()
		if stop == nil && d.empty { // stop is nil once ctx has ended.
			return nil
		}
		next = time.After(wait) // a Reset would visit the timers of all sockets (decision 0065)
	}
}

// step performs all due actions, and returns the time until the next step.
func (d *Drain) step(now time.Time) time.Duration {
	d.mu.Lock()
	draining := d.draining()
	since := d.since
	drain := d.drains
	stops := d.causes[Stop]
	// After [Drain.Prepare], all connections stay open until the context of Run ends.
	held := d.prepared != nil && !d.stopped
	d.mu.Unlock()

	if held {
		return forever
	}

	cancelled := !draining || d.drain != drain
	if d.sweep != nil && cancelled {
		d.sweep, d.empty, d.emptied = nil, false, time.Time{}
		d.deps.Refuse(false)
	}

	if draining {
		d.drain = drain
		return d.stepDrain(now, since, stops)
	}

	untilMove := d.stepMoves(now)
	untilRecycle := d.stepRecycles(now)
	return min(untilMove, untilRecycle)
}

func (d *Drain) stepMoves(now time.Time) time.Duration {
	until, rate := d.deps.MoveTarget(now)
	moved := d.Moved()
	if until <= moved || rate <= 0 {
		d.moves.forget()
		return forever
	}

	next := d.moves.step(now, until-moved, rate, func(transport.Info) bool { return true })
	if d.Moved() == moved && d.moves.waitsForRequests() {
		d.limit.note(now, Pace{Limit: byRequests})
	}
	return next
}

func (d *Drain) admit(c Conn) (handler string, ok bool) {
	if d.deps.Admit == nil || d.solo != nil { // no client returns to this process
		return "", true
	}
	return d.deps.Admit(c)
}

// admitMove reports whether a rebalance may move a client now.
func (d *Drain) admitMove(now time.Time, c Conn) bool {
	handler, ok := d.admit(c)
	if !ok {
		d.limit.met(now, byHandler, handler)
	}
	return ok
}

// end closes a connection. It returns false if the connection was already closing.
func (d *Drain) end(c Conn, why reason) bool {
	move := Conn.Move
	isPaced := why != drained || d.sweep.isPaced()
	if isPaced && d.deps.MovePaced != nil {
		move = d.deps.MovePaced
	}

	moved := move(c, why.String())
	if !moved {
		return false
	}
	d.closes[why].Add(1)
	return true
}

// Limits for closing old connections.
const (
	recycleRate     = 50               // minimum connections per second
	recycleFactor   = 10               // multiple of the average rate that is needed
	recycleInterval = 10 * time.Second // time between two searches for old connections
)

// stepRecycles closes connections that are too old. The rate is sufficient even if all
// connections were opened together, because their lifetimes differ by 20 %.
func (d *Drain) stepRecycles(now time.Time) time.Duration {
	limit := d.cfg().MaxLifetime
	if limit == 0 {
		return forever
	}
	rate := max(recycleRate, recycleFactor*float64(d.deps.Open())/limit.Seconds())
	tooOld := func(l transport.Info) bool { return l.Age > lifetime(l.ID, limit) }
	return d.recycles.step(now, math.MaxUint64, rate, tooOld)
}

// stepDrain continues a drain that started at since. stops means that the process stops.
func (d *Drain) stepDrain(now, since time.Time, stops bool) time.Duration {
	switch {
	case d.empty:
		return forever
	case d.sweep == nil:
		if wait := since.Add(d.cfg().Delay).Sub(now); wait > 0 {
			return wait
		}
		d.deps.Refuse(true)
		d.sweep = d.sweepAll(now, *d.cfg())
		d.swept, d.logged = now, now
		d.deadline = now.Add(d.cfg().longest())
	case d.sweep.over() && d.deps.Open() > 0: // they were opened while the drain started
		timeLeft := max(d.deadline.Sub(now), 0)
		d.sweep = d.sweepAll(now, Config{
			Spread: min(d.cfg().Spread, timeLeft), Deadline: timeLeft, Timeout: d.cfg().Timeout,
		})
	}

	if stops {
		d.stopListening(now)
	}
	d.sweep.step(now, func(c Conn) bool { return d.sweepOne(now, c) })
	d.limit.sweeps(d.sweep, d.deadline)

	left := d.deps.Remaining()
	late := now.Sub(d.deadline) > d.cfg().Wait+lastRequests
	allClosed := d.sweep.over() && left == 0
	if allClosed || late {
		over := d.workIsOver(now) // the first call starts the wait for the work
		if over {
			d.finish(left)
			return forever
		}
	}

	if now.Sub(d.logged) >= time.Second {
		d.logged = now
		pace := d.Pace(now)
		d.deps.Log.Info("draining", "connections", left, "calls", d.work(),
			"limit", pace.Limit.String(), "handler", pace.Handler)
	}
	return tick
}

// sweepOne closes a connection of a drain. It returns false instead if a handler has no room for the client, and the
// sweep still has time to wait.
func (d *Drain) sweepOne(now time.Time, c Conn) bool {
	handler, ok := d.admit(c)
	if !ok && d.sweep.canWait() {
		d.limit.met(now, byHandler, handler)
		return false
	}

	if !ok {
		d.limit.met(now, byDeadline, handler)
		d.sweep.overdue = true
	}
	d.end(c, drained)
	return true
}

func (d *Drain) sweepAll(now time.Time, cfg Config) *sweep {
	var all []Conn
	for c := range d.deps.Conns {
		all = append(all, c)
	}

	s := newSweep(all, cfg, now)
	// The clients have no other edge, so the sweep closes each connection as soon as it is idle.
	if d.solo != nil && !cfg.Even {
		s.first, s.eager = 0, true
	}
	return s
}

// finish ends a drain that is complete or has reached its timeout.
func (d *Drain) finish(left int) {
	d.empty = true
	d.deps.Log.Info("drained", "connections", left)
}

// lastRequests is an additional wait, because a long-poll client can send requests for a
// second after the response to its last poll.
const lastRequests = 2 * time.Second

// Follow makes d read its configuration from a value that can be replaced. Call it before Run.
func (d *Drain) Follow(cfg live.Value[Config]) { d.cfg = cfg }
