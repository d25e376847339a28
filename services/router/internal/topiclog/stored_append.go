package topiclog

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/history"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

// LateTime is the time after which the store no longer executes an append whose outcome is unknown.
const LateTime = 1500 * time.Millisecond

// Append implements [Log]. The publish queues behind the earlier ones of its topic, and holds its share of the budget
// until it is delivered or rejected.
func (s *stored) Append(r publish.Request, limits namespace.History) {
	if !s.config.Budget.Take(r) {
		s.config.Done(r, publish.Outcome{Error: publish.Overloaded})
		return
	}

	work := s.open(r.Topic(), limits)
	work.waiting = append(work.waiting, r)
	s.advance(work)
}

// advance moves the waiting publishes of a topic on, in their order. It runs after each new publish and each append.
func (s *stored) advance(work *topicWork) {
	defer s.beginClears(work)

	// A publish that needs no append waits only so that it does not overtake the earlier ones.
	historyRemoved := s.config.rulesChanged() && s.config.limits(work.topic) == nil
	for !work.appending && len(work.waiting) > 0 {
		r := work.waiting[0]
		needsAppend := !historyRemoved && !s.skipsStore(r)
		if needsAppend {
			break
		}

		work.waiting = work.waiting[1:]
		s.config.Budget.Return(r)
		if historyRemoved {
			s.config.deliverUnlogged(r)
		} else {
			s.config.Deliver(r, r.GetBroadcast())
		}
	}

	if work.batch != nil && !historyRemoved {
		s.join(work)
	}
	if work.appending || len(work.waiting) == 0 {
		s.forgetIfDone(work)
		return
	}

	// The batch ends before a publish that skips the store. Its capacity is clipped, so that publishes that join it
	// cannot overwrite the waiting ones.
	n := 1
	for n < min(len(work.waiting), maxAppend) && !s.skipsStore(work.waiting[n]) {
		n++
	}
	b := &batch{requests: work.waiting[:n:n]}
	work.waiting = work.waiting[n:]
	s.begin(work, b)
}

// begin passes a batch to the store.
func (s *stored) begin(work *topicWork, b *batch) {
	publishes := make([]*meshv1.Publish, len(b.requests))
	for i, r := range b.requests {
		publishes[i] = r.Publish
	}

	work.appending = true
	set(&s.writing[work.group], work.topic, work)
	work.batch = b
	done := s.afterAppend(work, func(results []history.Appended, err error) {
		s.appended(work, b.requests, results, err)
	})

	b.open = true
	s.config.Store.AppendGathering(work.topic, work.limits, publishes, b.close, done)
}

// join adds waiting publishes to the append in progress, if the store has not sent that yet. They must not overtake a
// pending gap.
func (s *stored) join(work *topicWork) {
	for len(work.waiting) > 0 && work.gaps == 0 && !s.skipsStore(work.waiting[0]) {
		if joined := work.batch.join(work.waiting[0]); !joined {
			return
		}
		work.waiting = work.waiting[1:]
	}
}

// skipsStore reports whether r is delivered without an append.
func (s *stored) skipsStore(r publish.Request) bool {
	b := r.GetBroadcast()
	if b.GetSkipHistory() {
		return true
	}

	// A site that shares this store has appended the publish itself. Even if the store has lost it since, another
	// append would be wrong, because it would put the publish behind later ones of that site.
	hasPosition := b.GetEpoch() != 0
	return hasPosition && s.config.Sites != nil && s.config.Sites.Shares(r.GetSite())
}

// afterAppend returns the callback for the store. It passes the result to handle under the lock of the group, and
// begins the next append.
func (s *stored) afterAppend(work *topicWork, handle func([]history.Appended, error)) func([]history.Appended, error) {
	return func(results []history.Appended, err error) {
		s.config.Lock(work.group, func() {
			work.appending = false
			work.batch = nil
			handle(results, err)

			// After an error, a gap waits for Tick, so that a store that is down is not called in a tight loop.
			if err == nil {
				s.appendGap(work)
			}
			s.advance(work)
		})
	}
}

// appended gives each publish of a finished append its outcome.
func (s *stored) appended(work *topicWork, requests []publish.Request, results []history.Appended, err error) {
	if err != nil {
		s.failed(work, requests, err)
		return
	}

	// The store works, so subscribers can now read what an earlier, failed append may have added.
	s.reportUncertainAppend(work)

	for i, r := range requests {
		s.config.Budget.Return(r)
		switch {
		case results[i].Overtaken:
			s.config.Done(r, overtaken())
		case results[i].Repeated: // the router that added it may have failed before it delivered it
			s.config.Subscribers.Announce(work.topic, results[i].Position)
			s.config.Done(r, publish.Outcome{
				Owner:    s.config.Owners.Self,
				Position: results[i].Position,
				Repeated: true,
			})
		default:
			s.config.Deliver(r, history.Stamp(r.GetBroadcast(), results[i].Position))
		}
	}
}

// failed refuses the publishes of an append, and the waiting ones that must not overtake them.
func (s *stored) failed(work *topicWork, requests []publish.Request, err error) {
	// Unless the store states that it has added nothing, only its response may have been lost.
	var refusal interface{ NotAppended() bool }
	failure := publish.Outcome{
		Error:     publish.Unavailable,
		Uncertain: !errors.As(err, &refusal) || !refusal.NotAppended(),
		Reason:    "the history store failed: " + strings.ToValidUTF8(err.Error(), "?"), // peers decode only UTF-8
	}

	refuse := func(r publish.Request, o publish.Outcome) {
		s.config.Budget.Return(r)
		s.config.Done(r, o)
	}
	for _, r := range requests {
		refuse(r, failure)
	}

	// A chain is a sequence of publishes that stops at its first failure.
	work.waiting = slices.DeleteFunc(work.waiting, func(r publish.Request) bool {
		peerRetries := r.Peer != "" && len(r.GetKey()) > 0
		switch {
		case r.GetChain() != 0:
			refuse(r, publish.Stopped())
		case failure.Uncertain && peerRetries: // the peer sends them all again, in their order
			refuse(r, failure)
		default:
			return false
		}
		return true
	})

	// The store may have messages that nobody has delivered. The head reveals them to the subscribers.
	if failure.Uncertain {
		work.lateUntil = s.config.Now().Add(LateTime)
		s.noteUncertainAppend(work)
		s.readHead(work)
	}
}

// Break implements [Log].
func (s *stored) Break(topic string, limits namespace.History) {
	work := s.open(topic, limits)
	work.gaps++
	s.appendGap(work)
}

// appendGap records in the store that the log lacks messages, if Break has requested that. It appends an empty message
// with a history size of 0, which uses up an offset and removes all messages. No earlier cursor can then continue.
func (s *stored) appendGap(work *topicWork) {
	if work.appending || work.gaps == 0 {
		return
	}

	// A call of Break during this append needs a gap of its own.
	gaps := work.gaps
	keepNothing := work.limits
	keepNothing.Size = 0

	work.appending = true
	set(&s.writing[work.group], work.topic, work)
	gap := []*meshv1.Publish{{Broadcast: &meshv1.Broadcast{Topic: work.topic}}}
	done := s.afterAppend(work, func(results []history.Appended, err error) {
		if err != nil { // Tick repeats it, and the store reports its problem
			return
		}

		work.gaps -= gaps
		if s.config.Owners.Owns(work.topic) {
			s.config.Subscribers.Announce(work.topic, results[0].Position)
		}
	})
	s.config.Store.Append(work.topic, keepNothing, gap, done)
}

// Appends implements [Log].
func (s *stored) Appends(topic string) bool {
	work := s.groups[ring.Group(topic)][topic]
	return work != nil && work.appending
}

// AppendsForOthers implements [Log].
func (s *stored) AppendsForOthers() (found bool) {
	s.each(func(work *topicWork) {
		if !found && work.mayStillAppend() {
			found = !s.config.Owners.Owns(work.topic)
		}
	})
	return found
}
