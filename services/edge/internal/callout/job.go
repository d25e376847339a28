package callout

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/callstream"
	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/internal/turns"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/channel"
)

// job is a call from its arrival until its outcome. Its pool calls either refuse or start. After start, the job
// makes an attempt, which tries one router after the other until one may have called the handler.
//
// A job has a goroutine only while it waits for a router or for a retry. Each step starts the next one as its last
// action, so the job needs no lock. It never finishes within start: finishing starts the next job, so a queue of
// failing jobs would become one deep recursion. That is why some steps continue with a go statement.
type job struct {
	callSpec

	// Static after construction.
	callout           *Callout
	call              *callstream.Call
	done              func(error)
	watch             watch
	cause             context.Context // the trace for its wait in the queue; may be nil
	missedDisconnects uint64          // of the edge, when the job arrived

	entry   turns.Entry[*job] // belongs to the pool
	repeats int               // of a leave, after refusals

	// These describe the current attempt.
	attemptCtx context.Context
	cancel     context.CancelFunc
	untried    []cluster.Member
}

// send queues a call. done receives nil when the call has its response, or one of the errors of
// [session.Backend].
func (c *Callout) send(o callSpec, call *callstream.Call, done func(error)) {
	call.Method = o.Method
	j := &job{callSpec: o, callout: c, call: call, done: done, watch: c.metrics.begin(o), cause: c.tracedWait(o)}
	j.missedDisconnects, _ = c.missedDisconnects()

	who := callstream.CallerOf(call.Request, c.cfg().TenantClaim)
	c.checkTenant(call, who.Tenant)

	j.entry = turns.Entry[*job]{
		Value: j, Class: o.Class, Caller: who,
		Bytes: o.cost + proto.Size(call.Request), Latest: j.watch.began.Add(o.patience),
	}
	o.pool.submit(&j.entry)
}

// tracedWait returns the trace of a call of a handler that has to wait in the queue, and otherwise nil.
func (c *Callout) tracedWait(o callSpec) context.Context {
	switch {
	case o.trace == nil && o.ctx == nil, o.pool == c.histories, !o.pool.full():
		return nil
	case o.ctx != nil:
		return o.ctx
	}
	return telemetry.Context(c.runCtx, o.trace)
}

// longWait is the time in the queue from which a wait is reported to operators.
const longWait = time.Second

// endWait reports the time in the queue to operators, and returns it. refusal is nil if the job starts.
func (j *job) endWait(refusal error) time.Duration {
	c, waited := j.callout, time.Since(j.watch.began)
	if j.cause != nil {
		telemetry.Waited(j.cause, c.tracer, "edge await handler", j.watch.began, waited)
	}

	congested := errors.Is(refusal, channel.ErrOverloaded) || waited >= longWait
	if congested && j.pool != c.histories {
		c.limits.Reached(steps.EdgeCalls, func() string { return fmt.Sprintf("%s in %q", j.Label, j.namespace) })
	}
	return waited
}

func (j *job) refuse(err error) {
	j.endWait(err)
	j.watch.refused(outcomeOf(err))
	j.done(err)
}

// start does not block.
func (j *job) start() {
	waited := j.endWait(nil)
	j.watch.starts()

	// The router subtracts this wait from the time that it allows, except for a call for which no client waits.
	if !j.Outlives {
		j.call.Waited = waited
	}
	j.attempt()
}

// attempt begins with the owner of the topic, or without a topic with any router.
func (j *job) attempt() {
	j.attemptCtx, j.cancel = j.callout.within(j.callSpec)
	j.call.Deadline = time.Now().Add(j.timeout)
	if ofCaller, ok := j.attemptCtx.Deadline(); ok && ofCaller.Before(j.call.Deadline) {
		j.call.Deadline = ofCaller
	}

	if j.checkDisconnects() != nil {
		go j.awaitReturn() // See disconnects.go.
		return
	}
	j.callRouters()
}

func (j *job) callRouters() {
	j.untried = j.callout.routers.candidates(j.topic)
	if len(j.untried) == 0 {
		go j.awaitRouter()
		return
	}
	j.callNext()
}

// awaitRouter is for a new edge, which accepts clients before it knows a router.
func (j *job) awaitRouter() {
	ctx, cancel := context.WithDeadline(j.attemptCtx, j.call.Deadline)
	j.untried = j.callout.routers.await(ctx, j.topic)
	cancel()
	j.proceed(false, errNoRouter)
}

func (j *job) callNext() {
	c, address := j.callout, j.untried[0].Address
	j.untried = j.untried[1:]
	conn, err := c.routers.take(address)
	if err != nil {
		go j.proceed(false, err)
		return
	}

	conn.Start(j.attemptCtx, j.call, func(sent bool, err error) {
		obsolete := c.routers.release(conn)
		if obsolete {
			c.unfinished.Go(conn.Close) // it waits for the receiver of the stream, which may be this goroutine
		}
		j.proceed(sent, err)
	})
}

// proceed decides what follows a result. Another router gets the call only if no handler has received it.
func (j *job) proceed(sent bool, err error) {
	if err != nil && !sent && len(j.untried) > 0 {
		j.callNext()
		return
	}

	j.cancel()
	if j.Outlives && outcomeOf(err) == overloaded {
		go j.repeatLater(err)
		return
	}
	j.finish(err)
}

// repeatLater retries a leave that was refused as overloaded. No client waits for it, or would retry it.
func (j *job) repeatLater(refusal error) {
	backoff := wait.Backoff{First: leavePause, Max: maxLeavePause, Failures: j.repeats}
	pause := max(callstream.RetryAfter(refusal), backoff.Next())
	tooLate := time.Since(j.watch.began)+pause > j.patience
	if tooLate || !wait.Sleep(j.callout.runCtx, pause) {
		j.finish(refusal)
		return
	}

	j.repeats++
	j.attempt()
}

func (j *job) finish(err error) {
	c, outcome := j.callout, outcomeOf(err)
	if c.isHeld(err) {
		j.watch.held()
	} else {
		j.watch.ends(c.runCtx, outcome)
	}
	if outcome == unconfigured {
		c.warnMisconfigured(c.runCtx, j.callSpec, err)
	}

	switch {
	case outcome == unconfigured && j.Label == historyMethod:
		j.done(channel.ErrNoHistory)
	case outcome == overloaded:
		j.done(refusedByRouter(callstream.RetryAfter(err)))
	default:
		j.done(c.withCause(outcome.err(), err))
	}
	j.pool.finished(&j.entry)
}
