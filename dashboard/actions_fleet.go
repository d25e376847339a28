package dashboard

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/skein-mesh/skein/internal/choice"
	"github.com/skein-mesh/skein/internal/display"
	"github.com/skein-mesh/skein/pkg/apikey"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// actions of all pages, by name.
var actions = map[string]action{ //nolint:gochecknoglobals // a constant table
	"drain":   {apikey.Admin, func(a *arguments) []string { return display.Arguments("drain", []string{a.Edge}) }, drainEffect, drain},
	"undrain": {apikey.Admin, func(a *arguments) []string { return display.Arguments("drain", []string{a.Edge}, "--undo") }, undrainEffect, undrain},
	"pause":   {apikey.Admin, fixed("rebalance", "pause"), pauseEffect, pause(true, "Rebalancing is paused.")},
	"resume":  {apikey.Admin, fixed("rebalance", "resume"), resumeEffect, pause(false, "Rebalancing continues.")},
	"apply":   {apikey.Admin, fixed("rebalance", "apply"), applyEffect, apply},

	"rollout":        {apikey.Admin, rolloutCommand, rolloutEffect, rollout},
	"rollout_pause":  {apikey.Admin, fixed("rollout", "pause"), rolloutPauseEffect, changeRollout(func(r *fleetv1.Rollout) { r.Paused = true })},
	"rollout_resume": {apikey.Admin, fixed("rollout", "resume"), rolloutResumeEffect, changeRollout(func(r *fleetv1.Rollout) { r.Paused = false })},
	"rollout_undo":   {apikey.Admin, fixed("rollout", "abort"), rolloutUndoEffect, abortRollout},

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
		Text: "No connection moves until you resume it. Drains continue.",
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

func rolloutCommand(a *arguments) []string {
	return []string{"rollout", "--from", a.From, "--to", a.To, "--rate", fmt.Sprintf("%g/s", a.Rate)}
}

func rolloutEffect(ctx context.Context, f Fleet, a *arguments) (effect, error) {
	e := effect{Title: fmt.Sprintf("Move all clients from %s to %s?", a.From, a.To), Button: "Start the rollout"}
	p, err := plan(ctx, f, "")
	if err != nil {
		return e, err
	}
	if a.Rate <= 0 {
		return e, errors.New("the rate must be positive")
	}

	byGroup := map[string]uint64{}
	for _, s := range p.GetShares() {
		byGroup[s.GetGroup()] += s.GetConnections()
	}
	clients, named := byGroup[a.From]
	if !named && a.From == choice.Blue {
		clients = byGroup[""]
	}

	e.Text = fmt.Sprintf("%s %s from %s to %s within %s.", counted(clients, "client"), verb(clients, "moves", "move"), a.From, a.To, seconds(float64(clients)/a.Rate))
	e.Rows = [][2]string{{"Clients", "Each client reconnects once."}, {"New clients", "They connect to " + a.To + "."}}
	return e, nil
}

func rollout(ctx context.Context, f Fleet, a *arguments) (string, error) {
	return fmt.Sprintf("The rollout from %s to %s has started.", a.From, a.To),
		override(ctx, f, &fleetv1.OverrideRequest{Change: &fleetv1.OverrideRequest_Rollout{Rollout: &fleetv1.Rollout{From: a.From, To: a.To, Rate: a.Rate}}})
}

func rolloutPauseEffect(ctx context.Context, f Fleet, _ *arguments) (effect, error) {
	e := effect{Title: "Pause the rollout?", Button: "Pause the rollout", Text: "The clients of both groups stay where they are until you resume it."}
	o, err := currentOverrides(ctx, f)
	if choice.Of(o).GetAbortable() {
		e.Rows = [][2]string{{"New clients", "They connect to " + o.GetRollout().GetFrom() + "."}}
	}
	return e, err
}

func rolloutResumeEffect(context.Context, Fleet, *arguments) (effect, error) {
	return effect{Title: "Resume the rollout?", Button: "Resume the rollout", Text: "The remaining clients move at the same rate as before."}, nil
}

func rolloutUndoEffect(ctx context.Context, f Fleet, _ *arguments) (effect, error) {
	back, err := reversal(ctx, f)
	if err != nil {
		return effect{}, err
	}
	return rolloutEffect(ctx, f, &arguments{From: back.GetFrom(), To: back.GetTo(), Rate: back.GetRate()})
}

func abortRollout(ctx context.Context, f Fleet, _ *arguments) (string, error) {
	back, err := reversal(ctx, f)
	if err != nil {
		return "", err
	}

	text := fmt.Sprintf("The clients move back from %s to %s.", back.GetFrom(), back.GetTo())
	return text, override(ctx, f, &fleetv1.OverrideRequest{Change: &fleetv1.OverrideRequest_Rollout{Rollout: back}})
}

// reversal returns the rollout that aborts the current one.
func reversal(ctx context.Context, f Fleet) (*fleetv1.Rollout, error) {
	o, err := currentOverrides(ctx, f)
	if err != nil {
		return nil, err
	}
	return choice.Abort(o)
}

func currentOverrides(ctx context.Context, f Fleet) (*fleetv1.Overrides, error) {
	resp, err := call(ctx, f.Presence, fleetv1.NewRebalanceServiceClient, fleetv1.RebalanceServiceClient.Status, &fleetv1.StatusRequest{})
	return resp.GetStatus().GetOverrides(), err
}

func currentRollout(ctx context.Context, f Fleet) (*fleetv1.Rollout, error) {
	o, err := currentOverrides(ctx, f)
	if err != nil {
		return nil, err
	}
	if r := o.GetRollout(); r != nil {
		return r, nil
	}
	return nil, errors.New("there is no rollout")
}

func changeRollout(change func(*fleetv1.Rollout)) func(context.Context, Fleet, *arguments) (string, error) {
	return func(ctx context.Context, f Fleet, _ *arguments) (string, error) {
		r, err := currentRollout(ctx, f)
		if err != nil {
			return "", err
		}

		change(r)
		text := fmt.Sprintf("The rollout from %s to %s continues.", r.GetFrom(), r.GetTo())
		if r.GetPaused() {
			text = "The rollout is paused."
		}
		return text, override(ctx, f, &fleetv1.OverrideRequest{Change: &fleetv1.OverrideRequest_Rollout{Rollout: r}, Amend: true})
	}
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
