package rebalance

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/skein-mesh/skein/services/presence/balance"
)

// The constants that turn counts of failures into clients. Decision 0058 explains them.
const (
	// noise multiplies a rate of failures that was measured at another time, or among other clients.
	noise = 2
	// connectTries is about how often a rejected client tries to connect in its first seconds.
	connectTries = 10
	// fewRejections is more than one forgotten page causes during a rollout.
	fewRejections = 20
	// rejoinInterval is the time after which phoenix.js repeats a join that keeps being rejected.
	rejoinInterval = 10 * time.Second
)

// verdict says whether the clients of the new group connect, stay, join and push as well as those of the old one.
// Clients that stay away are in none of its checks.
type verdict struct {
	Passed   bool      `json:"passed"`
	Reason   string    `json:"reason,omitempty"` // why it has not
	Moved    int64     `json:"moved"`
	Accepted int64     `json:"accepted"` // connections
	Channels int64     `json:"channels"`
	Checks   []check   `json:"checks"`
	Failures []failure `json:"rejected"`
	Options  []string  `json:"differing_options,omitempty"`

	from, to        string
	needsChannels   bool // see [judgement.needsChannels]
	joinsAreUnknown bool // the join check passes only on an estimate for the old group, and could not fail at all
}

// failure counts the failures of the new group for one cause.
type failure struct {
	Kind   string `json:"kind"`
	Reason string `json:"reason"`
	Count  int64  `json:"count"`
	Usual  int64  `json:"usual"` // so many would be normal in the old group too
}

func (v verdict) failed() bool { return slices.ContainsFunc(v.Checks, check.fails) }

// hasArrivals reports whether the new group has accepted a client, without then rejecting or ignoring every join.
func (v verdict) hasArrivals() bool {
	joinsFail := slices.ContainsFunc(v.Failures, func(f failure) bool { return f.Kind == ofJoins })
	return v.Accepted > 0 && (v.Channels > 0 || !joinsFail && !v.needsChannels)
}

// judgement has the counts for one verdict. Edges mostly count failed attempts, whereas a [check] needs clients. So
// connects, streams, stays, joins and pushes each estimate how many clients the new group has, and how many it fails.
//
// source is the baseline from [evidence.usual]. In a [tally], held is the number of connections at the start of the
// command, fresh counts from then, and lifetime counts from the start of the edges.
type judgement struct {
	*evidence

	source, target tally
	canary         bool
}

// verdict judges the new group. For a canary, the clients that it had before, such as testers, do not speak for it.
func (v *evidence) verdict(canary bool) verdict {
	j := judgement{evidence: v, source: v.usual(), target: v.count(v.to), canary: canary}
	result := verdict{
		Moved: whole(j.source.fresh.moved), Accepted: whole(j.connections()), Channels: whole(j.target.channels),
		Checks:   []check{j.connects(), j.stays(), j.joins(), j.pushes()},
		Failures: j.failures(), Options: v.differing, from: v.from, to: v.to,
	}

	if canary {
		keeps := newCheck(toKeep, v.dips.clients, v.dips.lost, v.dips.usual)
		keeps.lenient = true
		result.Checks = append(result.Checks, keeps, j.streams())
		result.Channels = whole(v.mostChannels - v.testChannels)
		result.needsChannels, result.joinsAreUnknown = j.needsChannels(), j.source.lacksJoiners && j.joins().isBlind()
	}

	// A plain rollout succeeds in doubt, so a single visitor of an idle fleet does not fail it.
	for i := range result.Checks {
		result.Checks[i].lenient = result.Checks[i].lenient || !canary && j.isIdle()
	}
	return result
}

// isIdle reports whether both groups were empty at the start, and no client has been moved since.
func (j judgement) isIdle() bool { return j.source.held+j.source.fresh.moved+j.target.held == 0 }

// connections returns how many connections the new group has had. A canary omits those that were open at its start.
func (j judgement) connections() float64 {
	if j.canary {
		return j.target.fresh.accepted
	}
	return j.target.held + j.target.fresh.accepted
}

// atOnce returns the most clients that the new group has had at the same time.
func (j judgement) atOnce() float64 {
	if j.canary {
		return max(j.mostOpen-j.testers, 0)
	}
	return j.mostOpen
}

// needsChannels reports whether the new group's clients lack channels of their own, and are too many to all be guests.
// A guest is a client that joins nothing. The old group's channels per connection give the usual share of guests.
func (j judgement) needsChannels() bool {
	guests := max(1-j.source.heldChannels/max(j.source.held, 1), 0)
	all := newCheck(toJoin, j.atOnce(), j.atOnce(), guests)
	all.lenient = true

	// Testers that have left late can have had more channels than the clients have now.
	hasOwn := j.target.channels > 0 && j.target.channels != j.testChannels
	return all.fails() && !hasOwn
}

// connects estimates from the rejected attempts how many clients are left outside, unable to connect.
func (j judgement) connects() check {
	rejections := j.excess(ofConnections)
	if j.canary {
		outside := rejections / connectTries
		return newCheck(toConnect, j.atOnce()+outside, outside, 0)
	}
	if rejections <= fewRejections {
		return newCheck(toConnect, j.atOnce(), 0, 0)
	}

	earlier := j.earlier(ofConnections) / connectTries
	stopped := min(j.stoppedStreams(), rejections)
	outside := stopped + (rejections-stopped)/connectTries + earlier
	if !j.isIdle() {
		// A client may be rejected only until it has fetched a new token. So the estimate is limited to the old
		// group's clients that have not arrived.
		old := j.count(j.from)
		gained := j.target.open - j.target.held
		outside = min(outside, max(max(old.held, old.fresh.moved)-gained, 0)+earlier)
	}
	return newCheck(toConnect, j.target.open+outside, outside, 0)
}

// streams judges the clients of server-sent events by themselves, because each rejection loses one of them for good.
func (j judgement) streams() check {
	stopped := j.stoppedStreams()
	c := newCheck(toStream, j.target.fresh.streams+stopped, stopped, 0)
	c.lenient = true
	return c
}

// stoppedStreams returns how many more streams the new group has rejected than the old one would have. Edges count
// these without a reason, so the result is limited to the excess rejections, which are compared reason by reason.
func (j judgement) stoppedStreams() float64 {
	stopped, rejections := j.excess(ofStreams), j.excess(ofConnections, ofJoins)
	if j.source.lacksStreams { // each of the old group's rejections may have stopped a stream
		usual := j.entry.sum(ofConnections) + j.target.fresh.sum(ofJoins) - rejections
		stopped = max(stopped-usual, 0)
	}
	return min(stopped, rejections)
}

// stays compares the connections that have ended although their clients have not closed them. In a plain rollout, the
// clients of a broken connection return to the new group, where they look like any other visitor.
func (j judgement) stays() check {
	lost := j.excess(ofCloses)
	usualCloses := j.target.fresh.sum(ofCloses) - lost
	if j.canary { // earlier testers often just drop their connections
		lost += max(j.excess(ofLosses)-j.target.held, 0)
	}

	// A client reconnects after a close, so each usual close has added a connection, but no client. The usual losses
	// are visits that have ended, and count as served.
	return newCheck(toStay, j.connections()-usualCloses, lost, 0)
}

// joins compares the clients whose joins are rejected. For edges of 0.15.0, it estimates them from the rejections.
func (j judgement) joins() check {
	lost := j.target.fresh.joiners + j.stillFailing(ofJoins, j.target.lifetime.joiners-j.target.fresh.joiners)
	if j.target.lacksJoiners {
		lost = j.target.fresh.sum(ofJoins) / (j.rejoins() + 2) // phoenix.js makes its first retries sooner
	}
	return newCheck(toJoin, j.clients(), lost, j.usualJoiners()*j.familiar(ofJoins))
}

// usualJoiners returns the share of the old group's clients that lack a topic. Edges of 0.15.0 count only rejections.
// Each of these is one client, unless clients keep repeating their joins.
func (j judgement) usualJoiners() float64 {
	rejections := j.source.fresh.sum(ofJoins)
	switch {
	case !j.source.lacksJoiners:
		return j.usualShare(j.source.lifetime.joiners)
	case rejections <= j.source.fresh.accepted:
		return j.usualShare(j.source.lifetime.sum(ofJoins))
	default:
		rate := max(rejections/j.rejoins(), j.source.average.sum(ofJoins)*rejoinInterval.Seconds())
		return rate / max(j.source.held, 1)
	}
}

// rejoins returns how often a client has repeated a rejected join during the command.
func (j judgement) rejoins() float64 {
	return max(j.now.Sub(j.began).Seconds()/rejoinInterval.Seconds(), 1)
}

func (j judgement) pushes() check {
	lost := j.target.fresh.pushers + j.stillFailing(ofPushes, j.target.lifetime.pushers-j.target.fresh.pushers)
	if j.source.lacksOtherPushers {
		lost -= j.target.fresh.otherPushers
	}
	return newCheck(toPush, j.clients(), lost, j.usualShare(j.source.lifetime.pushers)*j.familiar(ofPushes))
}

// familiar returns the share of the new group's failures of a kind whose reason the old group has had too. The old
// group excuses no others.
func (j judgement) familiar(kind string) float64 {
	var strange float64
	for why, n := range j.target.fresh.failures {
		unreported := why.reason == otherPushes && j.source.lacksOtherPushers
		if why.kind == kind && j.source.lifetime.failures[why] == 0 && !unreported {
			strange += n
		}
	}
	return 1 - strange/max(j.target.fresh.sum(kind), 1)
}

// clients returns the connections of the new group, without those that a client has opened again after a close.
func (j judgement) clients() float64 {
	return max(j.connections()-j.target.fresh.sum(ofCloses), j.atOnce())
}

// usualShare returns n as a share of all connections that the old group has had. Like [judgement.clients], it omits
// the reconnects after a close.
func (j judgement) usualShare(n float64) float64 {
	return n / max(j.source.lifetime.accepted-j.source.lifetime.sum(ofCloses), j.source.held, 1)
}

// earlier returns the failures of the new group before a plain rollout, as when a failed command is repeated. They
// count only beside fresh ones, because a reload may have mended their cause.
func (j judgement) earlier(kind string) float64 {
	if j.canary || j.established {
		return 0
	}
	return j.target.lifetime.sum(kind) - j.target.fresh.sum(kind)
}

// stillFailing returns how many of the connections that edges have counted before the command may have failed again.
func (j judgement) stillFailing(kind string, counted float64) float64 {
	return min(counted, j.earlier(kind), j.target.held, j.target.fresh.sum(kind))
}

// excess returns the failures of some kinds that the old group would not have had.
func (j judgement) excess(kinds ...string) (sum float64) {
	for why := range j.target.fresh.failures {
		if slices.Contains(kinds, why.kind) {
			sum += max(j.counted(why)-j.expected(why), 0)
		}
	}
	return sum
}

// counted returns the failures of the new group for a cause. Rejected connections and streams count only until
// [evidence.entryEnd].
func (j judgement) counted(why cause) float64 {
	if why.kind == ofConnections || why.kind == ofStreams {
		return j.entry.failures[why]
	}
	return j.target.fresh.failures[why]
}

// expected estimates how many failures the old group would have had in the place of the new one. Most of them follow
// the new clients: forgotten pages, short visits, and clients that reconnect after each close.
func (j judgement) expected(why cause) float64 {
	rate := j.usualRate(why)
	ofVisitors := rate * j.entryEnd.Sub(j.began).Seconds()
	if !j.canary || why.kind != ofCloses && why.kind != ofLosses {
		return noise * ofVisitors
	}

	// A connection ends only once, so the old group's whole rate would excuse the end of each of a canary's few
	// clients. The moved clients therefore get only the share of the old group's connections that end in this time. One
	// client that is closed again and again can raise that share to 100%, so for closes it is at most 50%.
	moved := min(j.source.fresh.moved, j.atOnce())
	share := min(noise*rate*j.now.Sub(j.began).Seconds()/max(j.source.held, 1), 1)
	if why.kind == ofCloses {
		share = min(share, 0.5)
	}
	return min(ofVisitors, max(j.target.fresh.accepted-moved, 0)) + share*moved
}

// usualRate returns the failures per second of the old group: on average, during the command, or in the seconds before
// the first move. A fault also hits the new visitors of those seconds, but the old group has never counted these.
func (j judgement) usualRate(why cause) float64 {
	rate := func(n float64, period time.Duration) float64 { return n / max(period, balance.StepInterval).Seconds() }
	early := min(j.early.failures[why], j.source.lifetime.failures[why])
	during := rate(j.source.fresh.failures[why], j.now.Sub(j.began))
	return max(j.source.average.failures[why], during, rate(early, j.earlyPeriod))
}

// failures lists the failures of the new group by cause. The list explains the verdict, and decides no check.
func (j judgement) failures() []failure {
	all := []failure{}
	byName := func(a, b cause) int { return cmp.Or(cmp.Compare(a.kind, b.kind), cmp.Compare(a.reason, b.reason)) }
	for _, why := range slices.SortedFunc(maps.Keys(j.target.fresh.failures), byName) {
		hasReason := why.kind != ofStreams
		if count := whole(j.counted(why)); count > 0 && hasReason {
			all = append(all, failure{Kind: why.kind, Reason: why.reason, Count: count, Usual: whole(j.expected(why))})
		}
	}
	return all
}
