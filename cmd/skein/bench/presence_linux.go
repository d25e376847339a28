package bench

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/skein-mesh/skein/pkg/wsframe"
)

// leaveRef is the ref of all leaves.
const leaveRef = "l"

// Presence lets simulated users join topics, checks some presence lists like phoenix.js,
// and lets the users leave. It calls holding when the lists are complete and measured. If
// ctx ends after that, only the hold time ends.
func Presence(ctx context.Context, o PresenceOptions, holding func()) (*Report, error) {
	result, err := presence(ctx, o, holding)
	return &Report{Scenario: "presence", Target: result}, err
}

func presence(ctx context.Context, o PresenceOptions, holding func()) (*Result, error) {
	r, err := newRun(o.Common, o.Users)
	if err != nil {
		return nil, err
	}
	defer r.loop.close()

	r.users = newUsers(o)
	r.name = presenceTopic
	r.params = r.users.params
	// User i joins topic i % Topics. Adding the quotient spreads a topic's users when the edge count divides Topics.
	err = r.dial(ctx, o.Users, func(i int) (*conn, int) { return r.users.user(i), (i + i/o.Topics) % len(r.edges) })
	if err := errors.Join(err, r.firstFailure); err != nil {
		return nil, err
	}

	target, self, err := r.watches()
	if err != nil {
		return nil, err
	}
	result := &Result{Operation: "join", Connect: r.connect.result(time.Now())}
	if err := errors.Join(r.joinAll(ctx, 1), r.firstFailure); err != nil {
		return nil, err
	}
	result.Join = r.join.result(time.Now())

	complete, err := r.until(ctx, o.ListTimeout, func() bool { return r.users.wrongLists(0) == 0 })
	if err != nil {
		return nil, err
	}
	result.Presence = &PresenceResult{
		Users: o.Users, Topics: o.Topics, Lists: len(r.users.lists), Incomplete: r.users.wrongLists(0),
		CompleteSeconds: complete.Sub(r.join.began).Seconds(),
	}

	if err := r.wait(ctx, o.Cooldown); err != nil {
		return nil, err
	}
	result.Processes = target.stop(r.join.done, 0)
	result.Client = self.stop(r.join.done, 0)[0]

	holding()
	if err := r.hold(ctx, o.Hold, result.Presence); err != nil {
		return nil, err
	}
	if err := r.disperse(context.WithoutCancel(ctx), o, result.Presence); err != nil {
		return nil, err
	}
	r.conclude(result)
	return result, nil
}

// hold waits while all users stay, and counts frames and calls.
func (r *run) hold(ctx context.Context, d time.Duration, result *PresenceResult) error {
	before := r.loop.bytes
	began := time.Now()
	calls, _, _ := r.users.calls()
	if err := r.wait(ctx, d); err != nil && ctx.Err() == nil {
		return err
	}

	result.HeldSeconds = time.Since(began).Seconds()
	result.HeldCalls, result.SpuriousJoins, result.SpuriousLeaves = r.users.calls()
	result.HeldCalls -= calls

	users := float64(result.Users)
	result.Frames, result.Bytes = r.loop.frames, r.loop.bytes
	result.BytesPerClient = float64(r.loop.bytes) / users
	result.HeldBytesPerClient = float64(r.loop.bytes-before) / users
	return nil
}

// disperse first lets the users leave who check no presence list. It waits until each list has only the o.Sample
// users who check one, and then lets these leave too.
func (r *run) disperse(ctx context.Context, o PresenceOptions, result *PresenceResult) error {
	for _, l := range r.users.lists {
		l.leaving = true
	}

	began := time.Now()
	if err := r.leaveAll(ctx, o.ListTimeout, func(c *conn) bool { return c.list == nil }); err != nil {
		return err
	}

	empty, err := r.until(ctx, o.ListTimeout, func() bool { return r.users.wrongLists(o.Sample) == 0 })
	if err != nil {
		return err
	}
	result.EmptySeconds = empty.Sub(began).Seconds()
	result.Ghosts = r.users.wrongLists(o.Sample)
	return r.leaveAll(ctx, o.ListTimeout, func(c *conn) bool { return c.list != nil })
}

// leaveAll lets the selected sockets leave their topic and waits for the replies.
func (r *run) leaveAll(ctx context.Context, timeout time.Duration, selected func(*conn) bool) error {
	before := r.users.gone
	requested := 0
	for _, c := range r.loop.conns {
		if c.state != open || !selected(c) {
			continue
		}

		text := fmt.Appendf(nil, `["1",%q,%q,"phx_leave",{}]`, leaveRef, r.name(c.topic))
		requested++
		c.leaving = true
		if err := c.write(appendFrame(nil, wsframe.Text, text)); err != nil {
			c.drop()
			r.closed(c, err)
		}

		if requested%r.common.Concurrency == 0 {
			if err := r.loop.poll(0); err != nil {
				return err
			}
		}
	}

	_, err := r.until(ctx, timeout, func() bool { return r.users.gone-before+r.lost >= requested })
	return err
}

// until handles events until done returns true or the timeout has passed. It returns the
// time when it stopped.
func (r *run) until(ctx context.Context, timeout time.Duration, done func() bool) (time.Time, error) {
	end := r.loop.awake() + timeout
	for {
		now := time.Now()
		if done() || r.loop.awake() > end {
			return now, nil
		}
		if err := errors.Join(r.loop.poll(10*time.Millisecond), ctx.Err()); err != nil {
			return now, err
		}
	}
}
