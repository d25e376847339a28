package redisstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/redis/rueidis"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/services/router/history"
	"github.com/skein-mesh/skein/services/router/internal/ledger"
)

const (
	// ledgerTopics is the capacity of the ledger, which then needs about 10 MB. A loss that reaches further back
	// than the latest half of them takes a scan of Redis.
	ledgerTopics = 1 << 17
	// markTTL is the lifetime of a mark. An expired mark looks like a loss, which is safe.
	markTTL = history.PositionTTL
	// renewInterval is the time after which all marks are verified, even without a reason.
	renewInterval = time.Hour
)

// This does not compile unless a mark outlasts 12 renewals. A running router must keep its marks across a long outage.
const _ = uint64(markTTL - 12*renewInterval)

// markRoot returns the beginning of the key of a mark, which puts it into its unit.
func (s *Store) markRoot(u ledger.Unit) string {
	switch {
	case u.Topic != "":
		return s.root(u.Topic)
	case u == ledger.Server:
		return s.root("0")
	}
	return s.root(strconv.Itoa(slotNumbers()[u.Slot]))
}

// markKey returns the key of this router's mark in a unit.
func (s *Store) markKey(u ledger.Unit) string {
	switch {
	case u.Topic != "":
		return s.markRoot(u) + ":mark:" + s.markID + ":topic"
	case u == ledger.Server:
		return s.serverMarkKey
	}
	return s.markRoot(u) + ":mark:" + s.markID
}

// verifyCall returns a call that compares the mark of a unit with the ledger.
func (s *Store) verifyCall(u ledger.Unit) *scriptCall {
	return &scriptCall{request: request{script: &verifyScript, slot: u.Slot, topic: u.Topic, root: s.markRoot(u)}}
}

// verifier ends the histories that have lost messages which this router has acknowledged. Each call for a topic
// does that too, but a topic may never have another call, as when it is quiet or has another owner now.
//
// Each round has three steps. The verifier compares marks, from which the ledger learns the lost topics. It ends the
// histories of these topics. And it scans Redis if a loss reaches further back than the ledger remembers. Work that
// fails stays in unverified or in the ledger, so the next round repeats it.
//
// The goroutine of run owns the fields. After it has ended, the checker runs one last round.
type verifier struct {
	*Store

	// These are the store's counters and the time when the latest verification of all marks began.
	seenGeneration, seenPossibleLosses uint64
	verifiedAt                         time.Time
	unverified                         []ledger.Unit // the units that this verification has yet to compare

	// visitedAt is when the verifier last looked for a witness to visit.
	visitedAt time.Time
	// dialedAt is when verifyAddress last opened a connection, and dialedMark is the latest mark that it confirmed.
	dialedAt   time.Time
	dialedMark uint64
	// loggedEnds is the number of ended histories that the log has reported.
	loggedEnds uint64
}

// run verifies until ctx ends.
func (v *verifier) run(ctx context.Context) {
	v.verifiedAt = time.Now()
	v.dialedAt = time.Now()

	pause := retryInterval
	for wait.Sleep(ctx, pause) {
		if reached, _ := v.health.Reach(); reached == 0 {
			continue
		}

		err := errors.Join(v.visitWitness(), v.verify(ctx))
		firstFailure := err != nil && pause == retryInterval
		if firstFailure && ctx.Err() == nil {
			v.options.Log.WarnContext(ctx, "cannot verify acknowledged messages in redis, retrying", "err", err)
		}

		pause = min(2*pause, checkInterval)
		if err == nil {
			pause = retryInterval
		}

		v.verifyAddress(ctx)
	}
}

// verify looks for losses, and ends the histories that they affect.
func (v *verifier) verify(ctx context.Context) error {
	marksErr := v.verifyMarks()
	endErr := v.endHistories(v.ledger.Lost())
	scanErr := v.resolveUnknownLosses(ctx)
	err := errors.Join(marksErr, endErr, scanErr)

	if ended := v.ledger.Ended(); ended != v.loggedEnds {
		v.options.Log.WarnContext(ctx, "redis has lost acknowledged messages, clients of their topics must refetch",
			"address", v.hosts, "topics", ended-v.loggedEnds)
		v.loggedEnds = ended
		v.announcementDue.Store(true)
		if v.conn.Load().client.Mode() == rueidis.ClientModeStandalone {
			// A new shard behind a proxy looks like a loss, until a new client has learned the sharding again.
			v.clientOutdated.Store(true)
		}
	}
	return err
}

// visitWitness checks one witness: a Redis process that holds a mark, but that no probe reaches. It reads that mark
// again. If another process responds, the witness has been replaced, perhaps with a loss, so all marks must be
// verified.
func (v *verifier) visitWitness() error {
	if time.Since(v.visitedAt) < checkInterval {
		return nil
	}
	v.visitedAt = time.Now()
	w, found := v.witnesses.next()
	if !found {
		return nil
	}

	c := v.verifyCall(w.unit)
	v.runAll([]*scriptCall{c})
	if c.err == nil && c.process != w.process {
		v.possibleLosses.Add(1)
	}
	return c.err
}

// verifyMarks checks the marks of all units whenever a server may have changed, and often enough to keep them from
// expiring. A lower mark is no error here: [Store.settle] reports it to the ledger, and the call is retried.
func (v *verifier) verifyMarks() (err error) {
	generation := v.Generation()
	possibleLosses := v.possibleLosses.Load()
	mayHaveLost := generation != v.seenGeneration || possibleLosses != v.seenPossibleLosses
	if mayHaveLost || time.Since(v.verifiedAt) >= renewInterval {
		v.seenGeneration = generation
		v.seenPossibleLosses = possibleLosses
		v.verifiedAt = time.Now()
		v.witnesses.clear()
		v.unverified = v.ledger.Units()
	}

	calls := make([]*scriptCall, len(v.unverified))
	for i, u := range v.unverified {
		calls[i] = v.verifyCall(u)
	}
	v.runAll(calls)

	var failed []ledger.Unit
	for i, c := range calls {
		if c.err != nil {
			failed = append(failed, v.unverified[i])
			err = c.err
		}
	}
	v.unverified = failed
	return err
}

// endHistories ends the histories of those topics that are still lost when their turn comes.
func (s *Store) endHistories(topics []string) error {
	l := s.layout.Load()
	byPrimary := map[string][]string{}
	for _, topic := range topics {
		primary := l.primaryOf(slotOf(topic))
		byPrimary[primary] = append(byPrimary[primary], topic)
	}

	// Each primary has its own goroutine, so that a dead one does not delay the others.
	errs := make(chan error, len(byPrimary))
	for _, topics := range byPrimary {
		go func() { errs <- s.endInSteps(topics) }()
	}

	var err error
	for range byPrimary {
		err = cmp.Or(err, <-errs)
	}
	return err
}

// endInSteps ends histories on one primary. It leaves room in each batch, because an empty Redis has lost all topics,
// and the joins of their clients must not wait behind them. It gives up when a whole step fails.
func (s *Store) endInSteps(topics []string) (err error) {
	for step := range slices.Chunk(topics, maxQueries/2) {
		calls := make([]*scriptCall, len(step))
		for i, topic := range step {
			calls[i] = appendCall(topic, namespace.History{}, nil)
			calls[i].onlyIfLost = true
		}
		s.runAll(calls)

		// An error does not matter if the topic is no longer lost, as when its history is unreadable anyway.
		failed := slices.DeleteFunc(calls, func(c *scriptCall) bool {
			_, lost := s.ledger.IsLost(c.topic)
			return !lost || c.err == nil
		})
		if len(failed) > 0 {
			err = failed[0].err
		}
		if len(failed) == len(step) {
			break
		}
	}
	return err
}

// resolveUnknownLosses ends all histories of the units in which the ledger has forgotten some lost topics. Histories
// that have begun since the loss stay, so neither a second attempt nor another router ends one twice.
func (v *verifier) resolveUnknownLosses(ctx context.Context) (err error) {
	l := v.layout.Load()
	byPrimary := map[string]map[ledger.Unit]ledger.Loss{}
	for _, loss := range v.ledger.UnknownLosses() {
		primary := l.primaryOf(loss.Unit.Slot)
		if byPrimary[primary] == nil {
			byPrimary[primary] = map[ledger.Unit]ledger.Loss{}
		}
		byPrimary[primary][loss.Unit] = loss
	}

	for primary, losses := range byPrimary {
		failure := v.scan(ctx, l.probeTopics[primary], func(topics []string) error {
			for _, topic := range topics {
				for _, u := range []ledger.Unit{ledger.Server, {Slot: slotOf(topic)}} {
					if loss, found := losses[u]; found {
						v.ledger.Suspect(topic, loss) // the topic now counts as lost
					}
				}
			}
			return v.endHistories(topics)
		})

		// If a slot has moved meanwhile, the scan may have missed its keys, so its loss stays for the next round.
		for u, loss := range losses {
			fullyScanned := failure == nil && v.layout.Load().primaryOf(u.Slot) == primary
			if fullyScanned {
				v.ledger.Resolve(loss)
			}
		}
		err = cmp.Or(err, failure)
	}
	return err
}

// verifyAddress looks at the server to which the address leads now. A provider can move the address to a new primary
// and leave the old one running, so that the open connection never fails. Sentinel and clusters announce the new one.
func (v *verifier) verifyAddress(ctx context.Context) {
	unit := v.ledger.Latest()
	expected := v.ledger.Check(unit).Expect
	interval := v.redialInterval
	if expected == v.dialedMark {
		interval *= 4 // all writes are verified
	}
	standalone := v.conn.Load().client.Mode() == rueidis.ClientModeStandalone
	if !standalone || expected == 0 || time.Since(v.dialedAt) < interval {
		return
	}

	v.dialedAt = time.Now()
	found, err := v.markAtAddress(ctx, unit)
	switch {
	case err != nil && ctx.Err() == nil:
		v.options.Log.InfoContext(ctx, "cannot connect to the history store again, keeping the present connections",
			"err", v.explain(err))
	case err == nil && found < expected:
		v.clientOutdated.Store(true) // the calls of the next client find the loss
	case err == nil:
		v.dialedMark = expected
	}
}

// markAtAddress reads the mark of a unit through a new connection. It returns 0 if that server has none.
func (v *verifier) markAtAddress(ctx context.Context, u ledger.Unit) (uint64, error) {
	client, err := v.dial(ctx, func(o *rueidis.ClientOption) { o.ClientSetInfo = rueidis.DisableClientSetInfo })
	if err != nil {
		return 0, err
	}
	defer client.Close()

	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	// A script takes the same way through a proxy as the writes did.
	read := client.B().Eval().Script("return redis.call('GET', KEYS[2])").Numkeys(2)
	mark, err := client.Do(ctx, read.Key(v.markRoot(u)+":meta", v.markKey(u)).Build()).AsUint64()
	if err != nil && !rueidis.IsRedisNil(err) {
		return 0, fmt.Errorf("read the mark: %w", err)
	}
	return mark, nil
}
