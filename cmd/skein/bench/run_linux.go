package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"github.com/skein-mesh/skein/pkg/wsframe"
)

// run is one scenario against one target.
type run struct {
	common       Common
	loop         *loop
	began        time.Time
	edges        []*endpoint
	connect      *phase
	join         *phase
	joins        int                      // number of topics that each socket joins
	topicOf      func(c *conn, n int) int // returns the n-th topic of a socket
	name         func(topic int) string
	params       func(c *conn) string // of a join, as JSON
	fanout       *fanout              // nil if the scenario publishes nothing
	users        *users               // nil if the scenario has no presence lists
	lost         int                  // number of sockets that the server closed
	firstFailure error                // why the first of them was closed
}

// clock returns the time since the run began, which is also the unit of stamps.
func (r *run) clock() time.Duration { return time.Since(r.began) }

func newRun(common Common, sockets int) (*run, error) {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return nil, fmt.Errorf("limit of open files: %w", err)
	}
	const spare = 64
	if uint64(sockets+spare) > limit.Cur {
		return nil, fmt.Errorf("%d sockets need more than the limit of %d open files; raise it with ulimit -n, or run several processes", sockets, limit.Cur)
	}

	r := &run{
		common: common, began: time.Now(), topicOf: func(c *conn, _ int) int { return c.topic },
		name: topicName, params: func(*conn) string { return "{}" },
	}
	for _, e := range common.Edge {
		edge, err := common.endpoint(e)
		if err != nil {
			return nil, fmt.Errorf("edge: %w", err)
		}
		if edge.resolved, err = resolve(edge.address); err != nil {
			return nil, err
		}
		r.edges = append(r.edges, edge)
	}

	var err error
	if r.loop, err = newLoop(r.began); err != nil {
		return nil, err
	}
	r.loop.onOpen = r.opened
	r.loop.onMessage = r.message
	r.loop.onClosed = r.closed
	return r, nil
}

func (r *run) opened(c *conn) {
	r.connect.done++
	record(r.connect.latency, time.Since(c.began))
}

func (r *run) closed(c *conn, err error) {
	if r.firstFailure == nil {
		r.firstFailure = fmt.Errorf("socket %d to %s: %w", c.index, c.edge.address, err)
	}

	switch {
	case !c.opened:
		r.connect.failed++
	case r.join != nil && c.joins < r.joins:
		r.join.failed += r.joins - c.joins
	}
	r.lost++
}

// message handles one frame of a socket.
func (r *run) message(c *conn, f frame) error {
	if r.fanout != nil {
		counted := r.fanout.delivery(c, f.payload, r.loop.now)
		if counted {
			return nil
		}
	}

	if seq, ok := acceptedPush(f.payload); ok && c.pub != nil {
		c.pub.end(seq, true, r.loop.now) // the push was accepted
		return nil
	}
	if r.users != nil {
		taken, err := r.users.take(c, f.payload)
		if taken || err != nil {
			return err
		}
	}

	m, err := decode(f.payload)
	if err != nil {
		return err
	}
	switch {
	case m.event == "phx_reply" && m.ref == joinRef:
		if !replied(m.payload) {
			return fmt.Errorf("join of %s rejected: %.200s", m.topic, m.payload)
		}
		c.joins++
		r.join.done++
		record(r.join.latency, time.Since(c.began))
	case m.event == "phx_reply" && r.fanout != nil:
		r.fanout.handleReply(c, m, r.loop.now)
	case m.event == "phx_error" || m.event == "phx_close":
		return fmt.Errorf("%s on %s", m.event, m.topic)
	}
	return nil
}

// joinRef is the ref of all joins. The refs of messages are numbers.
const joinRef = "j"

// dial opens n sockets and returns when all of them are open or have failed. next returns
// each connection and the index of its edge.
func (r *run) dial(ctx context.Context, n int, next func(i int) (c *conn, edge int)) error {
	r.connect = startPhase()
	for begun := 0; r.connect.done+r.connect.failed < n; {
		if err := ctx.Err(); err != nil {
			return err
		}

		for begun < n && begun-r.connect.done-r.connect.failed < r.common.Concurrency {
			c, edge := next(begun)
			c.edge = r.edges[edge]
			if err := r.loop.dial(c, c.edge.resolved); err != nil {
				return err
			}
			begun++
		}

		if err := r.loop.poll(10 * time.Millisecond); err != nil {
			return err
		}
		if r.connect.failed > 0 && r.connect.done == 0 && r.connect.failed >= r.common.Concurrency/2 {
			return r.firstFailure // every attempt has failed, so the remaining sockets would fail, too
		}
	}

	if r.connect.done == 0 {
		return r.firstFailure
	}
	return nil
}

// joinAll joins the topics of all sockets.
func (r *run) joinAll(ctx context.Context, perSocket int) error {
	r.join = startPhase()
	r.joins = perSocket
	want := perSocket * r.open()
	requested := 0

	for next := 0; r.join.done+r.join.failed < want; {
		for ; next < len(r.loop.conns)*perSocket && requested-r.join.done-r.join.failed < r.common.Concurrency; next++ {
			c := r.loop.conns[next%len(r.loop.conns)]
			if c.state != open {
				continue
			}

			requested++
			text := fmt.Appendf(nil, `["1",%q,%q,"phx_join",%s]`, joinRef, r.name(r.topicOf(c, c.requested)), r.params(c))
			c.began = time.Now()
			c.requested++
			if err := c.write(appendFrame(nil, wsframe.Text, text)); err != nil {
				c.drop()
				r.closed(c, err)
			}
		}

		if err := r.wait(ctx, 10*time.Millisecond); err != nil {
			return err
		}
	}

	if r.join.done == 0 {
		return r.firstFailure
	}
	return nil
}

// wait handles events for the duration d.
func (r *run) wait(ctx context.Context, d time.Duration) error {
	end := time.Now().Add(d)
	for {
		left := time.Until(end)
		if err := r.loop.poll(max(0, min(left, 100*time.Millisecond))); err != nil {
			return err
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		if left <= 0 {
			return nil
		}
	}
}

func (r *run) open() int {
	n := 0
	for _, c := range r.loop.conns {
		if c.state == open {
			n++
		}
	}
	return n
}

// finish completes the result with the measurements of the processes.
func (r *run) finish(result *Result, target, self watch, operations int) {
	r.conclude(result)
	result.Processes = target.stop(operations, result.Sockets)
	result.Client = self.stop(operations, 0)[0]
}

// conclude adds the state of the sockets to the result.
func (r *run) conclude(result *Result) {
	result.Sockets = r.open()
	result.Closed = r.lost
	if r.firstFailure != nil {
		result.Problem = fmt.Sprintf("%d sockets ended; %v", r.lost, r.firstFailure)
	}
}

// watches starts to measure the processes of the target and this process.
func (r *run) watches() (target, self watch, err error) {
	processes, _ := parsePids(r.common.Pids) // Validate has checked it
	if target, err = startWatch(processes); err != nil {
		return nil, nil, err
	}
	self, err = startWatch([]measured{{name: "bench", pid: os.Getpid()}})
	return target, self, err
}

// Join runs a scenario that opens sockets and joins topics.
func Join(ctx context.Context, o JoinOptions) (*Report, error) {
	report := &Report{Scenario: "join"}
	err := against(ctx, o.Common, report, func(ctx context.Context, common Common, _ bool) (*Result, error) {
		o.Common = common
		return join(ctx, o)
	})
	return report, err
}

func join(ctx context.Context, o JoinOptions) (*Result, error) {
	r, err := newRun(o.Common, o.Sockets)
	if err != nil {
		return nil, err
	}
	defer r.loop.close()
	target, self, err := r.watches()
	if err != nil {
		return nil, err
	}

	r.topicOf = func(c *conn, n int) int { return (c.index*o.Joins + n) % o.Topics }
	result := &Result{Operation: "connect and join"}
	if err := r.dial(ctx, o.Sockets, func(i int) (*conn, int) { return &conn{}, i % len(r.edges) }); err != nil {
		return nil, err
	}
	result.Connect = r.connect.result(time.Now())

	if err := r.joinAll(ctx, o.Joins); err != nil {
		return nil, err
	}
	result.Join = r.join.result(time.Now())

	if err := r.wait(ctx, o.Cooldown+o.Hold); err != nil {
		return nil, err
	}
	r.finish(result, target, self, r.connect.done)
	return result, nil
}

// scenario is one run against the edges in common.
type scenario func(ctx context.Context, common Common, onFloor bool) (*Result, error)

// against runs a scenario on the target, and before that on the floor if the options
// request it.
func against(ctx context.Context, common Common, report *Report, run scenario) error {
	if common.Floor {
		floor, err := startFloor(ctx, common)
		if err != nil {
			return fmt.Errorf("floor: %w", err)
		}
		report.Floor, err = run(ctx, floor.common, true)
		if err := errors.Join(err, floor.stop()); err != nil {
			return fmt.Errorf("floor: %w", err)
		}
	}

	var err error
	if report.Target, err = run(ctx, common, false); err != nil {
		return err
	}
	report.Ratios = compare(report.Target, report.Floor)
	return nil
}
