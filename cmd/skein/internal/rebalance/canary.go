package rebalance

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	"github.com/skein-mesh/skein/internal/choice"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	"github.com/skein-mesh/skein/services/presence/balance"
)

var canaryPattern = regexp.MustCompile(`^(?:(\d+)|(\d+(?:\.\d+)?) ?%)$`)

// parseCanary reads a number of clients or a share: "20" or "5%".
func parseCanary(s string) (*fleetv1.Canary, error) {
	wrong := fmt.Errorf("%q is neither a number of clients nor a share; use a whole number such as 20, or 5%%", s)
	parts := canaryPattern.FindStringSubmatch(s)
	if parts == nil {
		return nil, wrong
	}

	c := &fleetv1.Canary{}
	var err error
	if parts[1] != "" {
		c.Clients, err = strconv.ParseUint(parts[1], 10, 64)
	} else {
		c.Percent, err = strconv.ParseFloat(parts[2], 64)
	}

	switch {
	case err != nil:
		return nil, wrong
	case c.GetClients() == 0 && c.GetPercent() == 0:
		return nil, fmt.Errorf("%q moves no client, and so shows nothing; use at least 20 clients", s)
	case c.GetPercent() >= 100:
		return nil, fmt.Errorf("%q is not a part of the clients; use less than 100%%, or omit --canary to move all", s)
	}
	return c, nil
}

// try runs a canary. It leaves the rollout paused if the canary passes, and otherwise goes back.
func (r rolloutRun) try(ctx context.Context, rollout *fleetv1.Rollout) error {
	r.comparison = &comparison{from: rollout.GetFrom(), to: rollout.GetTo()}
	before, err := r.prepare(ctx, rollout)
	if err == nil {
		r.say(r.comparison.lines()...)
		err = r.comparison.checkNamespaces()
	}
	if err != nil {
		return fmt.Errorf("the canary has not started: %w", err)
	}

	size(rollout, before)
	req := request(rollout)
	req.Verdict = pending(rollout)
	t := &trial{}
	err = r.api.WithFleet(ctx, func(c command.Fleet) (err error) {
		t.watch, err = start(ctx, c, req, before)
		return err
	})
	if err == nil {
		r.say(t.opening())
		err = r.wait(ctx, "", t.next)
	}
	if err == nil {
		err = r.recordPass(ctx, t)
	}
	if err == nil {
		r.say(t.closing()...)
		return nil
	}

	if errors.Is(err, errInterrupted) {
		err = errors.New("it was interrupted")
	}
	r.comparison = nil
	notBack := r.goBack(ctx, rollout, t.seq(), t.verdict().stored(rollout, err))
	return errors.Join(fmt.Errorf("the canary has failed: %w", err), notBack)
}

// prepare waits until the fleet is ready for a canary, and returns the last snapshot. It waits before the canary
// starts, because the target gets all new clients from then on, which should last only a few seconds.
func (r rolloutRun) prepare(ctx context.Context, rollout *fleetv1.Rollout) (s snapshot, err error) {
	if err := r.reach(ctx); err != nil {
		return s, err
	}

	began, line := time.Now(), ""
	out := r.aside().out
	r.longestGap = balance.StepInterval
	err = r.follow(ctx, out, r.api, "", func(ctx context.Context, c command.Fleet) (u output.Update, err error) {
		s, err = takeSnapshot(ctx, c)
		if err != nil {
			return u, err
		}

		rollout.Ungrouped = choice.Ungrouped(s.status.GetOverrides(), rollout, s.edges)
		s.assignGroups(&fleetv1.Overrides{Rollout: rollout})
		failure, reason := choice.CheckCanary(s.status.GetOverrides(), rollout), hindrance(s, rollout)
		if failure == nil && reason == "" {
			reason = r.comparison.prepare(ctx, c, s)
		}

		waits := failure == nil && reason != ""
		if waits && s.at.Sub(began) >= choice.LongestCanary {
			failure, waits = errors.New(reason), false
		}
		if waits {
			line = "The canary waits, because " + reason + "."
		}
		return output.Update{Line: line, Done: !waits, Failure: failure}, nil
	})
	return s, err
}

// hindrance returns why a canary would not show anything yet, or "".
func hindrance(s snapshot, rollout *fleetv1.Rollout) string {
	for _, g := range s.status.GetGates() {
		if g.GetName() == balance.GateMembership || g.GetName() == balance.GatePlanner {
			return g.GetReason()
		}
	}
	for _, e := range s.edges {
		if e.GetState() == fleetv1.EdgeState_EDGE_STATE_DRAINING && e.GetConnections() > 0 {
			return "edge " + e.GetId() + " drains"
		}
	}

	isRead := func(e *fleetv1.Edge) bool {
		return e.GetPolled() && e.GetPollAgeMs() < uint64(choice.LongestCanary.Milliseconds()) //nolint:gosec // positive
	}
	source, target := s.of(rollout.GetFrom()), s.of(rollout.GetTo())
	if !slices.ContainsFunc(target, isReady) { // the first report can follow the readiness of an edge by a second
		return fmt.Sprintf("no edge in group %q is ready; start edges with this --group", rollout.GetTo())
	}
	if slices.ContainsFunc(source, isRead) && !slices.ContainsFunc(target, isRead) {
		return fmt.Sprintf("a load balancer reads the weights of %s, but not those of %s; add %[2]s to it",
			rollout.GetFrom(), rollout.GetTo())
	}
	return ""
}

func isReady(e *fleetv1.Edge) bool { return e.GetState() == fleetv1.EdgeState_EDGE_STATE_READY }

// size turns the share of a canary into limits for the edges that have the clients now.
func size(rollout *fleetv1.Rollout, s snapshot) {
	edges := s.of(rollout.GetFrom())
	var all uint64
	for _, e := range edges {
		all += e.GetConnections()
	}

	c := rollout.GetCanary()
	if c.GetPercent() > 0 {
		const roundingError = 1e-12 // keeps Ceil from rounding up a result that should be a whole number
		c.Clients = uint64(math.Ceil(c.GetPercent() * float64(all) / 100 * (1 - roundingError)))
	}
	c.Id = rand.Uint64N(math.MaxInt64) + 1 //nolint:gosec // no secret; 0 would mean no canary
	c.Clients = min(c.GetClients(), all)
	c.Limits = choice.Limits(edges, c.GetClients())
}

// goBack aborts the rollout of a failed canary, unless somebody else has changed it. After an interrupt, it only
// stores the abort. seq is the sequence number of the overrides that contain the canary, or 0 if it is unknown.
func (r rolloutRun) goBack(ctx context.Context, rollout *fleetv1.Rollout, seq uint64, v *fleetv1.Verdict) error {
	var w *watch
	err := r.persist(context.WithoutCancel(ctx), func(ctx context.Context, c command.Fleet) (err error) {
		w, err = r.reverse(ctx, c, rollout, seq, v)
		return err
	})

	switch {
	case err != nil:
		return fmt.Errorf("the rollout may still be paused, so run skein rollout abort: %w", err)
	case w == nil || ctx.Err() != nil:
		return nil //nolint:nilerr // the abort is stored, so an interruption only ends the wait
	}
	return r.awaitReturn(ctx, w)
}

// reverse stores the abort of a canary. It returns nil if later overrides have replaced that canary.
func (r rolloutRun) reverse(
	ctx context.Context, c command.Fleet, rollout *fleetv1.Rollout, seq uint64, v *fleetv1.Verdict,
) (*watch, error) {
	s, err := takeSnapshot(ctx, c)
	if err != nil {
		return nil, err
	}

	back, err := wayBack(s.status.GetOverrides(), rollout, seq)
	if back == nil {
		return nil, err
	}
	r.say("The clients go back to " + rollout.GetFrom() + ".")
	req := request(back)
	req.Verdict = v
	return start(ctx, c, req, s)
}

// wayBack returns the abort of a canary, or nil. Overrides that are older than the canary do not show that it is over.
func wayBack(o *fleetv1.Overrides, rollout *fleetv1.Rollout, seq uint64) (*fleetv1.Rollout, error) {
	switch {
	case o.GetSeq() < seq:
		return nil, errors.New("the planner has not received the rollout")
	case choice.Canary(o.GetRollout()).GetId() != rollout.GetCanary().GetId():
		return nil, nil
	}
	return choice.Abort(o)
}
