package dashboard

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/apikey"
	"github.com/skein-mesh/skein/internal/display"
	"github.com/skein-mesh/skein/internal/rpc"
)

// arguments of an action. Each action uses some of them.
type arguments struct {
	Action     string          `json:"action"`
	Edge       string          `json:"edge,omitempty"`
	From       string          `json:"from,omitempty"`
	To         string          `json:"to,omitempty"`
	Rate       float64         `json:"rate,omitempty"` // moves per second
	Connection string          `json:"connection,omitempty"`
	User       string          `json:"user,omitempty"`
	Topic      string          `json:"topic,omitempty"`
	Event      string          `json:"event,omitempty"`
	Payload    json.RawMessage `json:"payload,omitempty"`
	Node       string          `json:"node,omitempty"`
	Level      string          `json:"level,omitempty"`
	Minutes    float64         `json:"minutes,omitempty"`
	Basis      string          `json:"basis,omitempty"` // of the effect that the user has seen
}

// duration is how long a temporary change applies.
func (a *arguments) duration() time.Duration {
	const most = 1e6 // far more than any process accepts, and no overflow
	minutes := max(min(cmp.Or(a.Minutes, 1), most), -most)
	return time.Duration(minutes * float64(time.Minute)).Round(time.Second)
}

// action is something that a user can change.
type action struct {
	scope   apikey.Scope
	command func(a *arguments) []string                                      // the equivalent arguments of skein
	effect  func(ctx context.Context, f Fleet, a *arguments) (effect, error) // for clients, before the change
	run     func(ctx context.Context, f Fleet, a *arguments) (string, error) // returns what happened
}

// effect describes an action to the user.
type effect struct {
	Title   string      `json:"title"`
	Text    string      `json:"text"`
	Rows    [][2]string `json:"rows"`
	Confirm string      `json:"confirm"` // text to type first if the action is dangerous
	Button  string      `json:"button"`
	Basis   string      `json:"basis,omitempty"` // identifies the state in which the action has this effect
}

// preview is an effect with the rights of the user.
type preview struct {
	effect
	Command string       `json:"command"`
	Allowed bool         `json:"allowed"`
	Scope   apikey.Scope `json:"scope"`
}

// Actions returns the names of all actions.
func Actions() []string { return slices.Sorted(maps.Keys(actions)) }

// Command returns the arguments of skein for an action. request is the JSON text that pages
// send.
func Command(request []byte) ([]string, error) {
	chosen, a, err := parseAction(request)
	if err != nil {
		return nil, err
	}
	return chosen.command(a), nil
}

func parseAction(request []byte) (action, *arguments, error) {
	a := &arguments{}
	if err := json.Unmarshal(request, a); err != nil {
		return action{}, nil, fmt.Errorf("invalid arguments: %w", err)
	}

	chosen, ok := actions[a.Action]
	if !ok {
		return action{}, nil, fmt.Errorf("unknown action %.100q", a.Action)
	}
	return chosen, a, nil
}

// preview describes an action without running it.
func (d *Dashboard) preview(ctx context.Context, s *session, request []byte) (any, error) {
	chosen, a, err := parseAction(request)
	if err != nil {
		return nil, err
	}

	p := preview{Command: display.Command(append([]string{"skein"}, chosen.command(a)...)...), Allowed: s.may(chosen.scope), Scope: chosen.scope}
	if p.effect, err = chosen.effect(ctx, d.deps.Fleet, a); err != nil {
		return nil, err
	}
	if p.Rows == nil {
		p.Rows = [][2]string{}
	}
	return p, nil
}

// run runs an action if the scopes of the user allow it, and writes it to the audit log.
func (d *Dashboard) run(ctx context.Context, s *session, address string, request []byte) (any, error) {
	chosen, a, err := parseAction(request)
	if err != nil {
		return nil, err
	}

	began := time.Now()
	var text string
	if s.may(chosen.scope) {
		text, err = chosen.run(ctx, d.deps.Fleet, a)
	} else {
		err = status.Error(codes.PermissionDenied, missingScope(chosen.scope))
	}

	caller := cmp.Or(s.user, "anonymous") + " at " + cmp.Or(address, "this machine")
	rpc.AuditedCall{Method: "dashboard/" + a.Action, Caller: caller, Request: object(a), Began: began}.Log(ctx, d.deps.Log, err)
	if err != nil {
		return nil, err
	}
	return map[string]string{"text": text}, nil
}

// counted returns a number with its noun, such as "5,104 clients".
func counted(n uint64, noun string) string {
	digits := strconv.FormatUint(n, 10)
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}

	if n != 1 {
		noun += "s"
	}
	return digits + " " + noun
}
