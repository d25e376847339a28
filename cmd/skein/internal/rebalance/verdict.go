package rebalance

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/skein-mesh/skein/internal/choice"
	"github.com/skein-mesh/skein/services/presence/balance"
)

// The constants of the rule. Decision 0058 explains them.
const (
	// noise multiplies a rate of failures that was measured at another time.
	noise = 2
	// fewRejections is more than one forgotten page causes during a rollout.
	fewRejections = 20
	// retries is about how often a rejected client tries again before a verdict. A close or a failed push weighs as much.
	retries = 10
)

// verdict compares the failures of the new group with the clients that it serves. Absent clients are in neither.
type verdict struct {
	Passed   bool      `json:"passed"`
	Reason   string    `json:"reason,omitempty"` // why it has not
	Moved    int64     `json:"moved"`
	Accepted int64     `json:"accepted"` // connections
	Channels int64     `json:"channels"`
	Failures []failure `json:"rejected"`
	Options  []string  `json:"differing_options,omitempty"`

	from, to string
	canary   bool

	overdue  int64 // moved clients that have had time to arrive
	idle     bool  // neither group has had clients to deploy, so only new visitors can be rejected
	tookOver bool  // the new group has gained as many clients as the old one had, so it keeps none of them out
}

// failure counts the failures of the new group for one cause.
type failure struct {
	Kind   string `json:"kind"`
	Reason string `json:"reason"`
	Count  int64  `json:"count"`
	Usual  int64  `json:"usual"`            // so many would be normal in the old group too
	Option string `json:"option,omitempty"` // missing if the reason does not count

	hitsMost bool // of the clients of a canary
}

// verdict judges the new group. For a canary, the clients that it had before, such as testers, do not speak for it.
func (v *evidence) verdict(canary bool) verdict { return v.compare(v.count(v.to), canary) }

// failedEarlier reports whether the new group would fail if its failures before this command counted too, as when a
// failed command is repeated. They do not, because a reload may have corrected the option since.
func (v *evidence) failedEarlier() bool {
	target := v.count(v.to)
	target.failures = target.allFailures
	return !v.established && v.compare(target, false).failed()
}

// failsIfOptionsDiffer reports whether the new group would fail if it differed from the old one in every limit.
func (v *evidence) failsIfOptionsDiffer() bool {
	assumed := *v
	assumed.differing = slices.Concat(slices.Collect(maps.Values(limits))...)
	return assumed.verdict(false).failed()
}

// compare returns the verdict for the counts of the new group.
func (v *evidence) compare(target tally, canary bool) verdict {
	source := v.usual()
	result := verdict{
		Moved: source.moved, Accepted: target.held + target.accepted, Channels: target.channels,
		Failures: []failure{}, Options: v.differing, from: v.from, to: v.to, canary: canary,
	}
	if canary {
		result.Accepted, result.Channels = target.accepted, max(v.mostChannels-target.heldChannels, 0)
		result.overdue = source.moved
	} else {
		old := v.count(v.from)
		result.overdue = v.overdue
		result.idle = old.held+old.moved+target.held == 0

		// When a failed command is repeated, the few clients that are left say nothing about the others.
		gained := min(target.open-target.held, target.accepted)
		result.tookOver = old.held > target.held && gained >= old.held
	}

	byName := func(a, b cause) int { return cmp.Or(cmp.Compare(a.kind, b.kind), cmp.Compare(a.reason, b.reason)) }
	for _, c := range slices.SortedFunc(maps.Keys(target.failures), byName) {
		if count := target.failures[c]; count > 0 {
			f := failure{Kind: c.kind, Reason: c.reason, Count: count, hitsMost: canary && v.audience.isMostlyHit(target, c)}
			f.Usual = v.usualCount(source, c, f.hitsMost)
			f.Option = c.optionBehind(v.differing)
			result.Failures = append(result.Failures, f)
		}
	}
	return result
}

// usualCount estimates how many failures the old group would have had by now. Forgotten pages try again at a steady
// rate, so the seconds before the first move show that rate, or else the average of the old group does. A wrong option
// also hits the new visitors of those seconds, but the old group has never counted these.
func (v *evidence) usualCount(source tally, c cause, hitsMost bool) int64 {
	early := min(v.early[c], source.allFailures[c])
	rate := max(float64(early)/max(v.earlyPeriod, balance.StepInterval).Seconds(), source.averageRate[c])
	period := v.now.Sub(v.began)

	// A few clients can bring all failures of the old group along, but most clients have only their share. That shows
	// only at the end of the watch, because clients that are closed again and again arrive before the moved ones.
	if hitsMost && !c.isRetried() && v.now.Sub(v.active) >= choice.LongestWatch {
		rate *= v.audience.share(source, period)
	}
	usual := int64(math.Ceil(noise * rate * period.Seconds()))

	// A moved client repeats each of its forbidden joins, however long ago the old group has rejected it.
	if c.kind == ofJoins {
		return max(usual, source.allFailures[c])
	}
	return usual
}

// excess returns the failures of some kinds that count against the new group.
func (v verdict) excess(kinds ...string) (sum int64) {
	for _, f := range v.Failures {
		if f.Option != "" && slices.Contains(kinds, f.Kind) {
			sum += max(f.Count-f.Usual, 0)
		}
	}
	return sum
}

// harm weighs the failures that count.
func (v verdict) harm() int64 {
	joins := v.excess(ofJoins)
	if !v.canary && v.Channels > v.Accepted { // it may remove one of many namespaces on purpose
		joins = joins * v.Accepted / v.Channels
	}
	return v.excess(ofConnections) + joins + retries*v.excess(ofCloses, ofPushes)
}

// served returns the clients that speak for the new group, and at least one.
func (v verdict) served() int64 {
	clients := v.Accepted - v.excess(ofCloses)
	if v.excess(ofJoins) > 0 {
		clients = min(clients, v.Channels)
	}
	return max(clients, 1)
}

// failed is the rule: the harm reaches the number of served clients. A plain rollout succeeds in doubt, so it excuses
// what a forgotten page can cause, and the clients that were rejected only until they had fetched a new token.
func (v verdict) failed() bool {
	harm, rejected := v.harm(), v.excess(ofConnections)
	if !v.canary && (rejected <= fewRejections || v.tookOver) {
		harm -= rejected
	}
	return harm >= v.served() && (!v.idle || harm > fewRejections)
}

// isSuspect reports whether the new group would fail without the excuses of a plain rollout.
func (v verdict) isSuspect() bool {
	if v.tookOver {
		return v.harm()-v.excess(ofConnections) >= v.served()
	}
	return v.harm() >= v.served()
}

// failsConnected reports many failures of clients that have a socket, which no new token would mend.
func (v verdict) failsConnected() bool { return v.excess(ofJoins, ofCloses, ofPushes) > fewRejections }

// isPlain reports a failure that has already hit so many clients that the command should not wait for the last move.
func (v verdict) isPlain() bool {
	manyLost := v.overdue-v.Accepted > fewRejections
	return v.failed() && (manyLost || v.failsConnected())
}

// hasArrivals reports whether the new group has accepted a client, without then rejecting every join.
func (v verdict) hasArrivals() bool {
	joinsFail := slices.ContainsFunc(v.Failures, func(f failure) bool { return f.Kind == ofJoins })
	return v.Accepted > 0 && (v.Channels > 0 || !joinsFail)
}
