package dashboard

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/skein-mesh/skein/internal/apikey"
	"github.com/skein-mesh/skein/internal/choice"
	"github.com/skein-mesh/skein/internal/display"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// deployment is the state of the rollout, as skein rollout status shows it.
type deployment struct {
	*fleetv1.RolloutState

	overrides *fleetv1.Overrides
	edges     []*fleetv1.Edge
}

// step is a change of the deployment: its description, its request, and the text after its success.
type step struct {
	effect

	request *fleetv1.OverrideRequest
	done    string
}

// planStep returns a step, or the reason why the deployment does not allow it now.
type planStep func(deployment, *arguments) (step, error)

// rolloutAction plans a step for its preview, and again when it runs. The page returns the Basis of the preview, a text
// that identifies the state of the deployment. If the Basis has changed since, the action fails.
func rolloutAction(command func(*arguments) []string, plan planStep) action {
	current := func(ctx context.Context, f Fleet, a *arguments) (step, error) {
		d, err := f.deployment(ctx)
		if err != nil {
			return step{}, err
		}

		s, err := plan(d, a)
		return d.withObstacle(s), err
	}

	describe := func(ctx context.Context, f Fleet, a *arguments) (effect, error) {
		s, err := current(ctx, f, a)
		return s.effect, err
	}
	run := func(ctx context.Context, f Fleet, a *arguments) (string, error) {
		s, err := current(ctx, f, a)
		if err != nil {
			return "", err
		}
		if a.Basis != s.Basis {
			return "", errors.New("the rollout has changed since this dialog was opened; look at it again")
		}
		return s.done, override(ctx, f, s.request)
	}
	return action{apikey.Admin, command, describe, run}
}

func (f Fleet) deployment(ctx context.Context) (deployment, error) {
	status, err := call(ctx, f.Presence, fleetv1.NewRebalanceServiceClient, fleetv1.RebalanceServiceClient.Status,
		&fleetv1.StatusRequest{})
	if err != nil {
		return deployment{}, err
	}
	list, err := call(ctx, f.Presence, fleetv1.NewFleetServiceClient, fleetv1.FleetServiceClient.List,
		&fleetv1.ListRequest{})
	if err != nil {
		return deployment{}, err
	}

	edges := list.GetFleet().GetEdges()
	state := choice.Describe(status.GetStatus(), edges, time.Now())
	return deployment{state, status.GetStatus().GetOverrides(), edges}, nil
}

// withObstacle replaces what a step promises if its clients could not move now.
func (d deployment) withObstacle(s step) step {
	if obstacle := choice.Obstacle(d.overrides, s.request.GetRollout(), d.edges); obstacle != "" {
		s.Text, s.done = obstacle, "The change is stored. "+obstacle
	}
	return s
}

// groups is the Basis of a step that depends only on the groups and the direction of the rollout.
func (d deployment) groups() string {
	return fmt.Sprint(d.GetFrom(), " ", d.GetTo(), " ", d.overrides.GetRollout().GetAbort())
}

// basis is the Basis of a step that also depends on the stage of the rollout.
func (d deployment) basis() string {
	return fmt.Sprint(d.groups(), " ", d.GetStage(), " ", d.GetCanary())
}

func (d deployment) refuse(what string) error {
	return fmt.Errorf("%s now. %s", what, d.GetSummary())
}

// moving describes a rollout that empties its old group.
func (d deployment) moving(r *fleetv1.Rollout) effect {
	var clients uint64
	for _, e := range d.edges {
		if choice.Includes(r.GetFrom(), e.GetGroup()) {
			clients += e.GetConnections()
		}
	}

	text := fmt.Sprintf("%s %s from %s to %s", counted(clients, "client"), verb(clients, "moves", "move"),
		r.GetFrom(), r.GetTo())
	if clients > 0 && r.GetRate() > 0 {
		text += " in at least " + seconds(float64(clients)/r.GetRate())
	}
	rows := [][2]string{
		{"Clients", "They move once load balancers have the new weights. Nearly all of them reconnect only once."},
		{"New clients", "They connect to " + r.GetTo() + "."},
	}
	return effect{Text: text + ".", Rows: rows, Basis: d.basis()}
}

// unchecked is a row that names the command which would judge a rollout.
func unchecked(r *fleetv1.Rollout, flags ...string) [2]string {
	command := append([]string{"skein", "rollout", "--from", r.GetFrom(), "--to", r.GetTo()}, flags...)
	text := "Nothing checks whether %s serves these clients. For a verdict, run this instead: %s"
	return [2]string{"Verdict", fmt.Sprintf(text, r.GetTo(), display.Command(command...))}
}

func requestOf(r *fleetv1.Rollout) *fleetv1.OverrideRequest {
	return &fleetv1.OverrideRequest{Change: &fleetv1.OverrideRequest_Rollout{Rollout: r}}
}

func rolloutCommand(a *arguments) []string {
	return []string{"rollout", "--from", a.From, "--to", a.To, "--rate", fmt.Sprintf("%g/s", a.Rate), "--detach"}
}

func startRollout(d deployment, a *arguments) (step, error) {
	switch {
	case a.Rate <= 0:
		return step{}, errors.New("the rate must be positive")
	case a.From == a.To:
		return step{}, errors.New("choose two different groups")
	case d.GetCanary() && d.GetStage() == fleetv1.RolloutStage_ROLLOUT_STAGE_RUNNING:
		return step{}, d.refuse("no rollout can start")
	}

	r := &fleetv1.Rollout{From: a.From, To: a.To, Rate: a.Rate}
	s := step{d.moving(r), requestOf(r), fmt.Sprintf("The rollout from %s to %s has started.", a.From, a.To)}
	s.Title, s.Button = fmt.Sprintf("Move all clients from %s to %s?", a.From, a.To), "Start the rollout"
	s.Rows = append(s.Rows, unchecked(r, "--canary", "20"))

	if a.To == d.GetTo() && d.GetStage() == fleetv1.RolloutStage_ROLLOUT_STAGE_FAILED {
		s.Rows = append([][2]string{{"Warning", d.GetSummary()}}, s.Rows...)
		s.Confirm = a.To
	}
	return s, nil
}

func pauseRollout(d deployment, _ *arguments) (step, error) {
	if !d.GetCanPause() {
		return step{}, d.refuse("there is nothing to pause")
	}

	request, err := choice.Amend(d.overrides, true)
	s := step{request: request, done: "The rollout is paused."}
	s.Title, s.Button, s.Basis = "Pause the rollout?", "Pause the rollout", d.groups()
	s.Text = "The clients of both groups stay where they are until you resume it."
	if d.GetCanAbort() {
		s.Rows = [][2]string{{"New clients", "They connect to " + d.GetFrom() + "."}}
	}
	return s, err
}

func resumeRollout(d deployment, _ *arguments) (step, error) {
	if !d.GetCanResume() {
		return step{}, d.refuse("there is nothing to resume")
	}

	r := d.overrides.GetRollout()
	request, err := choice.Amend(d.overrides, false)
	s := step{d.moving(r), request, fmt.Sprintf("All other clients move from %s to %s.", r.GetFrom(), r.GetTo())}
	s.Button = "Move all other clients to " + r.GetTo()
	s.Title = s.Button + "?"

	switch {
	case r.GetAbort():
	case d.GetCanary():
		s.Rows = append(s.Rows, unchecked(r, "--continue"))
	default:
		s.Rows = append(s.Rows, unchecked(r))
	}
	return s, err
}

func abortRollout(d deployment, _ *arguments) (step, error) {
	back, err := choice.Abort(d.overrides)
	if err != nil {
		return step{}, err
	}

	done := fmt.Sprintf("The clients move back from %s to %s.", d.GetTo(), d.GetFrom())
	s := step{d.moving(back), requestOf(back), done}
	s.Title = fmt.Sprintf("Abort the rollout to %s?", d.GetTo())
	s.Button = "Abort, and go back to " + d.GetFrom()
	s.Basis = d.groups() // no verdict makes an abort wrong
	return s, nil
}
