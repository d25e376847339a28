package dashboard

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/skein-mesh/skein/internal/apikey"
	"github.com/skein-mesh/skein/internal/choice"
	"github.com/skein-mesh/skein/internal/display"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// actions of all pages, by name.
var actions = map[string]action{ //nolint:gochecknoglobals // a constant table
	"drain":   {apikey.Admin, func(a *arguments) []string { return display.Arguments("drain", []string{a.Edge}) }, drainEffect, drain},
	"undrain": {apikey.Admin, func(a *arguments) []string { return display.Arguments("drain", []string{a.Edge}, "--undo") }, undrainEffect, undrain},
	"pause":   {apikey.Admin, fixed("rebalance", "pause"), pauseEffect, pause(true, "Rebalancing is paused.")},
	"resume":  {apikey.Admin, fixed("rebalance", "resume"), resumeEffect, pause(false, "Rebalancing continues.")},
	"apply":   {apikey.Admin, fixed("rebalance", "apply"), applyEffect, apply},

	"rollout":        rolloutAction(rolloutCommand, startRollout),
	"rollout_pause":  rolloutAction(fixed("rollout", "pause"), pauseRollout),
	"rollout_resume": rolloutAction(fixed("rollout", "resume"), resumeRollout),
	"rollout_undo":   rolloutAction(fixed("rollout", "abort"), abortRollout),

	"disconnect":   {apikey.Disconnect, disconnectCommand, disconnectEffect, disconnect},
	"end_channels": {apikey.Disconnect, func(a *arguments) []string { return []string{"kick", "--topic", a.Topic, "--all-users"} }, endChannelsEffect, endChannels},
	"publish":      {apikey.Publish, publishCommand, publishEffect, publish},
	"trace": {apikey.Admin, func(a *arguments) []string {
		return display.Arguments("trace", []string{a.Topic}, "--for", a.duration().String())
	}, traceEffect, trace},
	"log_level": {apikey.Admin, func(a *arguments) []string {
		return display.Arguments("log-level", []string{a.Node, a.Level}, "--for", a.duration().String())
	}, logLevelEffect, logLevel},
}

func fixed(command ...string) func(*arguments) []string {
	return func(*arguments) []string { return command }
}

// override changes the overrides of operators.
func override(ctx context.Context, f Fleet, change *fleetv1.OverrideRequest) error {
	_, err := call(ctx, f.Presence, fleetv1.NewRebalanceServiceClient, fleetv1.RebalanceServiceClient.Override, change)
	return err
}

// plan returns the moves that follow; after a drain of an edge if its id is set.
func plan(ctx context.Context, f Fleet, drain string) (*fleetv1.Plan, error) {
	resp, err := call(ctx, f.Presence, fleetv1.NewRebalanceServiceClient, fleetv1.RebalanceServiceClient.Plan, &fleetv1.PlanRequest{Drain: drain})
	return resp.GetPlan(), err
}

func drainEffect(ctx context.Context, f Fleet, a *arguments) (effect, error) {
	e := effect{Title: "Drain edge " + a.Edge + "?", Button: "Drain " + a.Edge}
	p, err := plan(ctx, f, a.Edge)
	if err != nil {
		return e, err
	}

	clients := uint64(0)
	others := []string{}
	for _, s := range p.GetShares() {
		if s.GetEdge() == a.Edge {
			clients = s.GetConnections()
		} else if s.GetTarget() > s.GetConnections() {
			others = append(others, s.GetEdge())
		}
	}

	e.Text = fmt.Sprintf("%s %s %s%s%s.", counted(clients, "client"), verb(clients, "leaves", "leave"), a.Edge, within(p), and(" and reconnect to ", others))
	e.Rows = [][2]string{
		{"Clients", "Each client reconnects once."},
		{a.Edge, "It accepts no new clients until you undo the drain or restart the edge."},
	}
	return e, nil
}

func drain(ctx context.Context, f Fleet, a *arguments) (string, error) {
	return a.Edge + " drains.", override(ctx, f, &fleetv1.OverrideRequest{Change: &fleetv1.OverrideRequest_Drain{Drain: a.Edge}})
}

func undrainEffect(_ context.Context, _ Fleet, a *arguments) (effect, error) {
	return effect{
		Title: "Let " + a.Edge + " accept clients again?", Button: "Undo the drain",
		Text: a.Edge + " accepts new clients again. The next rebalance moves some clients back.",
	}, nil
}

func undrain(ctx context.Context, f Fleet, a *arguments) (string, error) {
	return a.Edge + " accepts clients again.", override(ctx, f, &fleetv1.OverrideRequest{Change: &fleetv1.OverrideRequest_Undrain{Undrain: a.Edge}})
}

func pauseEffect(context.Context, Fleet, *arguments) (effect, error) {
	return effect{
		Title: "Pause rebalancing?", Button: "Pause rebalancing",
		Text: choice.PauseEffect,
		Rows: [][2]string{{"New clients", "All edges get the same share of them, unless their group waits for a rollout."}},
	}, nil
}

func resumeEffect(ctx context.Context, f Fleet, _ *arguments) (effect, error) {
	p, err := plan(ctx, f, "")
	return effect{Title: "Resume rebalancing?", Button: "Resume rebalancing", Text: moves(p)}, err
}

func pause(paused bool, done string) func(context.Context, Fleet, *arguments) (string, error) {
	return func(ctx context.Context, f Fleet, _ *arguments) (string, error) {
		return done, override(ctx, f, &fleetv1.OverrideRequest{Change: &fleetv1.OverrideRequest_Paused{Paused: paused}})
	}
}

func applyEffect(ctx context.Context, f Fleet, _ *arguments) (effect, error) {
	p, err := plan(ctx, f, "")
	return effect{Title: "Balance the fleet now?", Button: "Balance now", Text: moves(p)}, err
}

func apply(ctx context.Context, f Fleet, _ *arguments) (string, error) {
	resp, err := call(ctx, f.Presence, fleetv1.NewRebalanceServiceClient, fleetv1.RebalanceServiceClient.Apply, &fleetv1.ApplyRequest{})
	return moves(resp.GetPlan()), err
}

// moves describes a plan.
func moves(p *fleetv1.Plan) string {
	if p.GetMoves() == 0 {
		return "The fleet is balanced. No client moves."
	}
	return fmt.Sprintf("%s %s to another edge%s.", counted(p.GetMoves(), "client"), verb(p.GetMoves(), "moves", "move"), within(p))
}

func within(p *fleetv1.Plan) string {
	if p.GetDurationMs() == 0 {
		return ""
	}
	return " within " + seconds(float64(p.GetDurationMs())/1000)
}

// seconds formats a duration in seconds, rounded up to a whole second.
func seconds(s float64) string { return (time.Duration(s+0.999) * time.Second).String() }

func verb(n uint64, one, several string) string {
	if n == 1 {
		return one
	}
	return several
}

// maxNamed is the maximum number of names in a sentence.
const maxNamed = 4

// and joins names, such as "e1, e3 and e4"; empty without names.
func and(prefix string, names []string) string {
	if len(names) == 0 {
		return ""
	}
	if more := len(names) - maxNamed; more > 0 {
		names = append(names[:maxNamed:maxNamed], counted(uint64(more), "other edge"))
	}

	last := len(names) - 1
	if last == 0 {
		return prefix + names[0]
	}
	return prefix + strings.Join(names[:last], ", ") + " and " + names[last]
}
