package rebalance

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	"github.com/skein-mesh/skein/internal/choice"
	"github.com/skein-mesh/skein/internal/display"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	"github.com/skein-mesh/skein/services/presence/balance"
)

// rolloutRun is a command that stores a rollout, and waits for its result.
type rolloutRun struct {
	follower

	out *output.Printer
	api *command.Client

	comparison *comparison // nil if the command does not judge
}

// aside returns a copy of r that prints text to standard error. It is for a wait before the rollout, because JSON
// output must have only the updates of the rollout itself.
func (r rolloutRun) aside() rolloutRun {
	r.out = &output.Printer{Stdout: r.out.Stderr}
	return r
}

// reach fails at once for a wrong address or certificate, whereas a wait would try again.
func (r rolloutRun) reach(ctx context.Context) error {
	return r.api.WithFleet(ctx, func(c command.Fleet) error {
		_, err := c.Edges(ctx)
		return err
	})
}

// snapshot is the fleet at one time.
type snapshot struct {
	at      time.Time
	edges   []*fleetv1.Edge
	unheard []*fleetv1.UnheardEdge
	status  *fleetv1.Status // read after the edges, so it is at least as recent as their reports

	differing []string // the options in which the groups of the rollout differ, as far as they are known
}

func takeSnapshot(ctx context.Context, c command.Fleet) (snapshot, error) {
	s, err := listEdges(ctx, c)
	if err == nil {
		s.status, err = c.PlannerStatus(ctx)
	}
	return s, err
}

// listEdges returns a snapshot without the status, and so needs no planner.
func listEdges(ctx context.Context, c command.Fleet) (snapshot, error) {
	resp, err := c.List(ctx, &fleetv1.ListRequest{})
	if err != nil {
		return snapshot{}, fmt.Errorf("list the edges through %s: %w", c.Target, err)
	}
	return snapshot{at: time.Now(), edges: resp.GetFleet().GetEdges(), unheard: resp.GetFleet().GetUnheard()}, nil
}

// assignGroups sets each edge's group to the one that it has in the rollout of o, which can adopt the edges without a
// group. Their own reports show that only a second after the start of the rollout.
func (s snapshot) assignGroups(o *fleetv1.Overrides) {
	for _, e := range s.edges {
		e.Group = choice.GroupIn(o, e.GetGroup())
	}
}

func (s snapshot) of(group string) []*fleetv1.Edge {
	return slices.DeleteFunc(slices.Clone(s.edges), func(e *fleetv1.Edge) bool { return e.GetGroup() != group })
}

// start stores a rollout, and returns its watch. before has the counters from which the watch begins.
func start(ctx context.Context, c command.Fleet, req *fleetv1.OverrideRequest, before snapshot) (*watch, error) {
	resp, err := c.Override(ctx, req)
	if err != nil {
		return nil, err
	}
	return newWatch(resp.GetOverrides(), before), nil
}

// begin stores a rollout. With --detach, it prints the result, and returns no watch.
func (r rolloutRun) begin(ctx context.Context, req *fleetv1.OverrideRequest) (w *watch, err error) {
	err = r.api.WithFleet(ctx, func(c command.Fleet) error {
		before, err := listEdges(ctx, c)
		if err == nil {
			w, err = start(ctx, c, req, before)
		}
		return err
	})
	if err != nil || !r.detach {
		return w, err
	}

	text := fmt.Sprintf("The rollout from %s to %s has started. Check it with: skein rollout status", w.from(), w.to())
	if obstacle := choice.Obstacle(w.stored, w.stored.GetRollout(), w.before.edges); obstacle != "" {
		text += "\n" + obstacle
	}
	return nil, r.out.Print(newOverrides(w.stored), text)
}

// wait shows the updates of a watch until it has a result. The watch gets a snapshot every second, because an edge
// whose drain falls between two of them seems to have crashed.
func (r rolloutRun) wait(ctx context.Context, goesOn string, next func(snapshot) output.Update) error {
	r.longestGap = balance.StepInterval
	return r.follow(ctx, r.out, r.api, goesOn, func(ctx context.Context, c command.Fleet) (output.Update, error) {
		s, err := takeSnapshot(ctx, c)
		if err != nil {
			return output.Update{}, err
		}

		if r.comparison != nil {
			s.assignGroups(s.status.GetOverrides())
			r.comparison.update(ctx, c, s)
			s.differing = r.comparison.differences.Keys
		}
		return next(s), nil
	})
}

const rolloutContinues = "The rollout continues. Pause it with: skein rollout pause"

// roll runs a plain rollout. It stays in effect, whatever the command finds.
func (r rolloutRun) roll(ctx context.Context, req *fleetv1.OverrideRequest) error {
	w, err := r.begin(ctx, req)
	if w == nil {
		return err
	}
	return r.judge(ctx, w)
}

// judge waits for the result of a plain rollout. It compares the groups only now, so that nothing delays the moves.
func (r rolloutRun) judge(ctx context.Context, w *watch) error {
	r.comparison = &comparison{from: w.from(), to: w.to()}
	err := r.api.WithFleet(ctx, func(c command.Fleet) error {
		r.comparison.update(ctx, c, w.before)
		return nil
	})
	r.comparison.problem = cmp.Or(err, r.comparison.problem)
	r.say(r.comparison.lines()...)

	err = r.record(ctx, w, r.wait(ctx, rolloutContinues, w.rollout))
	if details := w.evidence.verdict(false).details(); err == nil && len(details) > 0 {
		r.out.Note(strings.Join(details, "\n"))
	}
	return err
}

// abort runs the reverse of a rollout.
func (r rolloutRun) abort(ctx context.Context, req *fleetv1.OverrideRequest) error {
	w, err := r.begin(ctx, req)
	if w != nil {
		return r.awaitReturn(ctx, w)
	}
	if err == nil {
		r.say(examineAdvice(req.GetRollout().GetFrom()))
	}
	return err
}

// awaitReturn waits until an abort has moved all clients. The advice comes first, because scripts read the last line.
func (r rolloutRun) awaitReturn(ctx context.Context, w *watch) error {
	if w.evidence.knows(w.from()) {
		r.say(examineAdvice(w.from()))
	}
	return r.wait(ctx, rolloutContinues, w.abort)
}

func examineAdvice(group string) string {
	return fmt.Sprintf("To examine %s after the abort without being disconnected, first run: skein rollout pause", group)
}

// say adds lines to the text output. JSON has the same facts in its updates.
func (r rolloutRun) say(lines ...string) {
	if r.out.JSON {
		return
	}
	for _, line := range lines {
		fmt.Fprintln(r.out.Stdout, display.Text(line))
	}
}
