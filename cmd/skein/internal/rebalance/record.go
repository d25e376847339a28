package rebalance

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/internal/choice"
	"github.com/skein-mesh/skein/internal/wait"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// This file stores verdicts in presence, for the status, the dashboard and the next step of a script.

// pending returns the verdict of a rollout that has just begun.
func pending(r *fleetv1.Rollout) *fleetv1.Verdict {
	return &fleetv1.Verdict{
		From: r.GetFrom(), To: r.GetTo(), Canary: r.GetCanary().GetId(),
		Result: fleetv1.VerdictResult_VERDICT_RESULT_PENDING,
	}
}

// stored returns a verdict as presence keeps it. err is the result of the command.
func (v verdict) stored(r *fleetv1.Rollout, err error) *fleetv1.Verdict {
	result := pending(r)
	result.Result, result.Reason = fleetv1.VerdictResult_VERDICT_RESULT_PASSED, v.achievement()
	if err != nil {
		reason, _, _ := strings.Cut(err.Error(), "\n")
		result.Result = fleetv1.VerdictResult_VERDICT_RESULT_FAILED
		result.Reason = fmt.Sprintf("%.250s", strings.TrimSuffix(reason, "."))
	}

	// The rest of the room is for the time, and for the line that counts the omitted ones.
	const room = choice.MaxVerdict - 100
	result.Details = v.details()
	all := len(result.GetDetails())
	for proto.Size(result) > room && len(result.GetDetails()) > 0 {
		result.Details = result.GetDetails()[:len(result.GetDetails())-1]
	}
	if omitted := all - len(result.GetDetails()); omitted > 0 {
		result.Details = append(result.Details, fmt.Sprintf("The output of the command has %d more.", omitted))
	}
	return result
}

// persist repeats calls until they succeed, or another presence instance has had time to be elected.
func (r rolloutRun) persist(ctx context.Context, calls func(context.Context, command.Fleet) error) (err error) {
	ctx, cancel := context.WithTimeout(ctx, maxTimeouts*r.api.Timeout)
	defer cancel()

	for trying := true; trying; trying = err != nil && wait.Sleep(ctx, min(r.interval, r.api.Timeout)) {
		err = r.api.WithFleet(ctx, func(c command.Fleet) error { return calls(ctx, c) })
	}
	return err
}

// recordPass stores that a canary has passed. Without that, nothing can continue it.
func (r rolloutRun) recordPass(ctx context.Context, t *trial) error {
	req := &fleetv1.OverrideRequest{Verdict: t.verdict().stored(t.stored.GetRollout(), nil)}

	changed := false
	err := r.persist(ctx, func(ctx context.Context, c command.Fleet) error {
		_, err := c.Override(ctx, req)
		if err == nil {
			return nil
		}

		status, unread := c.PlannerStatus(ctx)
		o := status.GetOverrides()
		changed = unread == nil && o.GetSeq() > t.seq() && choice.Canary(o.GetRollout()).GetId() != t.canary().GetId()
		if changed {
			return nil
		}
		return err
	})

	switch {
	case ctx.Err() != nil:
		return errInterrupted
	case changed:
		return errChanged
	case err != nil:
		return fmt.Errorf("presence has not stored that it has passed: %w", err)
	}
	return nil
}

var errChanged = errors.New("the rollout has changed before its verdict")

// record stores the verdict of a plain rollout, and returns the result of the command.
func (r rolloutRun) record(ctx context.Context, w *watch, result error) error {
	if w.judged == nil || !w.inEffect {
		return result
	}

	req := &fleetv1.OverrideRequest{Verdict: w.judged.stored(w.stored.GetRollout(), result)}
	var reversed error
	err := r.api.WithFleet(ctx, func(c command.Fleet) error {
		_, err := c.Override(ctx, req)
		if err == nil {
			return nil
		}

		// An abort in the last moment is the likely cause.
		if s, unread := takeSnapshot(ctx, c); unread == nil {
			u, _ := w.observe(s)
			reversed = u.Failure
		}
		return err
	})

	switch {
	case result == nil && ctx.Err() != nil:
		return errInterrupted
	case result == nil && reversed != nil:
		return reversed
	case err != nil:
		r.out.Note("The status and the dashboard may lack this verdict: " + err.Error())
	}
	return result
}
