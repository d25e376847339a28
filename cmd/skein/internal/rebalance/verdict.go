package rebalance

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	"github.com/skein-mesh/skein/services/presence/balance"
)

// The constants of the rule. Decision 0058 explains them.
const (
	// noise multiplies a rate of rejections that was measured at another time.
	noise = 2
	// fewRejections is more than one forgotten page causes during a rollout.
	fewRejections = 20
)

// The kinds of rejections.
const (
	ofConnections = "connections"
	ofJoins       = "joins"
)

// optionBehind returns the options of an edge that cause a rejection. It returns "" if the reason depends on the
// client, the load or the handlers, which both groups share.
func optionBehind(reason string) string {
	return map[string]string{ //nolint:gosec // names of options, not credentials
		"origin_refused":    "check_origin",
		"token_missing":     "connect and token_param",
		"token_invalid":     "token_keys, token_jwks, token_audience and token_issuer",
		"token_unavailable": "token_jwks",
		"api_key_invalid":   "supabase_keys",
		"path":              "mounts",
		"subprotocol":       "subprotocols",
		"sse_request":       "sse",
		"header_size":       "max_header_size",
		"proxy_header":      "proxy_protocol",
		"join_unmatched":    "namespaces",
		"join_unauthorized": "join in namespaces, token_keys and token_jwks",
		"too_many_channels": "max_joins",
	}[reason]
}

// verdict compares what the new group has rejected with what it has accepted. Clients that stay away are in neither.
type verdict struct {
	Passed   bool        `json:"passed"`
	Reason   string      `json:"reason,omitempty"` // why it has not
	Moved    int64       `json:"moved"`
	Accepted int64       `json:"accepted"` // connections
	Channels int64       `json:"channels"`
	Rejected []rejection `json:"rejected"`

	from, to string
	canary   bool

	overdue  int64 // moved clients that have had time to arrive
	idle     bool  // neither group has had clients to deploy, so only new visitors can be rejected
	tookOver bool  // the new group has gained as many clients as the old one had, so it keeps none of them out
}

// rejection counts the rejections of the new group for one reason.
type rejection struct {
	Kind   string `json:"kind"`
	Reason string `json:"reason"`
	Count  int64  `json:"count"`
	Usual  int64  `json:"usual"`            // so many would be normal in the old group too
	Option string `json:"option,omitempty"` // missing if the reason does not count
}

// verdict judges the new group. For a canary, the clients that it had before, such as testers, do not speak for it.
func (v *evidence) verdict(canary bool) verdict { return v.compare(v.count(v.to), canary) }

// rejectedEarlier reports whether the new group would fail if its rejections before this command counted too, as when
// a failed command is repeated. They do not, because a reload may have corrected the option since.
func (v *evidence) rejectedEarlier() bool {
	target := v.count(v.to)
	target.connections, target.joins = target.allConnections, target.allJoins
	return !v.established && v.compare(target, false).failed()
}

// compare returns the verdict for the counts of the new group.
func (v *evidence) compare(target tally, canary bool) verdict {
	source := v.usual()
	result := verdict{
		Moved: source.moved, Accepted: target.held + target.accepted, Channels: target.channels,
		Rejected: []rejection{}, from: v.from, to: v.to, canary: canary,
	}
	if canary {
		result.Accepted, result.Channels = target.accepted, max(target.channels-target.heldChannels, 0)
		result.overdue = source.moved
	} else {
		old := v.count(v.from)
		result.overdue = v.overdue
		result.idle = old.held+old.moved+target.held == 0

		// When a failed command is repeated, the few clients that are left say nothing about the others.
		gained := min(target.open-target.held, target.accepted)
		result.tookOver = old.held > target.held && gained >= old.held
	}

	add := func(kind, reason string, count, usual int64) {
		if count > 0 {
			result.Rejected = append(result.Rejected, rejection{kind, reason, count, usual, optionBehind(reason)})
		}
	}
	for _, reason := range slices.Sorted(maps.Keys(target.connections)) {
		add(ofConnections, reason, target.connections[reason], v.usualConnections(source, reason))
	}

	// A moved client repeats each of its forbidden joins, however long ago the old group has rejected it.
	for _, reason := range slices.Sorted(maps.Keys(target.joins)) {
		add(ofJoins, reason, target.joins[reason], source.allJoins[reason])
	}
	return result
}

// usualConnections estimates how many connections the old group would have rejected by now. Forgotten pages try again
// at a steady rate, so the seconds before the first move show that rate, or else the average of the old group does.
// A wrong option also rejects the new visitors of those seconds, but the old group has never counted these.
func (v *evidence) usualConnections(source tally, reason string) int64 {
	early := min(v.early[reason], source.allConnections[reason])
	rate := max(float64(early)/max(v.earlyPeriod, balance.StepInterval).Seconds(), source.averageRate[reason])
	return int64(math.Ceil(noise * rate * v.now.Sub(v.began).Seconds()))
}

// excess returns the rejections of a kind that count against the new group.
func (v verdict) excess(kind string) (sum int64) {
	for _, r := range v.Rejected {
		if r.Kind == kind && r.Option != "" {
			sum += max(r.Count-r.Usual, 0)
		}
	}
	return sum
}

// rejectsConnections is false for clients that were rejected only until they had fetched a new token.
func (v verdict) rejectsConnections() bool {
	return v.excess(ofConnections) >= max(v.Accepted, 1) && !v.tookOver
}

// rejectsJoins lets a canary fail if each of its clients loses one topic, however many others it has.
func (v verdict) rejectsJoins() bool {
	limit := v.Channels
	if v.canary {
		limit = min(v.Channels, v.Accepted)
	}
	return v.excess(ofJoins) >= max(limit, 1)
}

// failed is the rule. In doubt, a canary fails, and a plain rollout succeeds.
func (v verdict) failed() bool {
	countsConnections := v.canary || v.excess(ofConnections) > fewRejections
	countsJoins := !v.idle || v.excess(ofJoins) > fewRejections
	return v.rejectsConnections() && countsConnections || v.rejectsJoins() && countsJoins
}

// isPlain reports a failure that has already hit so many clients that the command should not wait for the last move.
func (v verdict) isPlain() bool {
	manyLost := v.overdue-v.Accepted > fewRejections
	return v.failed() && manyLost || v.rejectsJoins() && v.excess(ofJoins) > fewRejections
}

// hasArrivals reports whether the new group has accepted a client, without then rejecting every join.
func (v verdict) hasArrivals() bool {
	joinsFail := slices.ContainsFunc(v.Rejected, func(r rejection) bool { return r.Kind == ofJoins })
	return v.Accepted > 0 && (v.Channels > 0 || !joinsFail)
}

// failure says why the verdict has failed.
func (v verdict) failure() string {
	if v.rejectsJoins() {
		return fmt.Sprintf("%s rejects the joins of its clients, and has %s", v.to, output.Counted(v.Channels, "channel"))
	}
	return fmt.Sprintf("%s rejects its clients, and has accepted %s", v.to, output.Counted(v.Accepted, "connection"))
}

// passed returns the verdict with the result of the command, for JSON.
func (v verdict) passed(failure error) *verdict {
	v.Passed = failure == nil
	if failure != nil {
		v.Reason = failure.Error()
	}
	return &v
}

// explain adds the rejections to a failure, which may be nil.
func (v verdict) explain(failure error) error {
	if failure == nil || len(v.Rejected) == 0 {
		return failure
	}
	return fmt.Errorf("%w\n%s", failure, strings.Join(v.rejections(), "\n"))
}

// rejections returns a line for each reason.
func (v verdict) rejections() []string {
	var lines []string
	for _, r := range v.Rejected {
		noun := r.Kind[:len(r.Kind)-1]
		line := fmt.Sprintf("%s rejected %s with %s", v.to, output.Counted(r.Count, noun), r.Reason)

		switch {
		case r.Option == "":
			line += ", which does not count, because it depends on the clients, the load or your handlers."
		case r.Count <= r.Usual:
			line += fmt.Sprintf(", as %s does too; this depends on %s.", v.from, r.Option)
		default:
			line += fmt.Sprintf("; compare its %s with %s.", r.Option, v.from)
		}
		lines = append(lines, line)
	}
	return lines
}
