package topiclog

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/skein-mesh/skein/pkg/namespace"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/history"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

// LateTime is the time after which the store no longer executes an append whose outcome is unknown.
const LateTime = 1500 * time.Millisecond

// Append implements [Log].
func (s *stored) Append(r publish.Request, limits namespace.History) {
	if !s.c.Budget.Take(r) {
		s.c.Done(r, publish.Outcome{Error: publish.Overloaded})
		return
	}
	t := s.open(r.Topic(), limits)
	t.waiting = append(t.waiting, r)
	s.advance(t)
}

// advance begins the next append of t. Each topic has at most one in progress.
func (s *stored) advance(t *calls) {
	ended := !s.c.former.until.IsZero() && s.c.limits(t.topic) == nil // a reload has removed the history
	for !t.appending && len(t.waiting) > 0 && (ended || s.passes(t.waiting[0])) {
		r := t.waiting[0]
		t.waiting = t.waiting[1:]
		s.c.Budget.Return(r)
		if ended {
			s.c.deliverUnlogged(r)
		} else {
			s.c.Deliver(r, r.GetBroadcast())
		}
	}
	if t.batch != nil && !ended {
		s.join(t)
	}
	if t.appending || len(t.waiting) == 0 {
		s.tidy(t)
		return
	}
	n := 1
	for n < min(len(t.waiting), maxAppend) && !s.passes(t.waiting[n]) {
		n++
	}
	b := &batch{requests: t.waiting[:n:n]}
	t.waiting = t.waiting[n:]
	s.begin(t, b)
}

// begin passes a batch to the store.
func (s *stored) begin(t *calls, b *batch) {
	publishes := make([]*meshv1.Publish, len(b.requests))
	for i, r := range b.requests {
		publishes[i] = r.Publish
	}
	t.appending, t.batch = true, b
	done := s.then(t, func(results []history.Appended, err error) { s.appended(t, b.requests, results, err) })
	if s.c.Store.AppendGathering != nil {
		b.open = true
		s.c.Store.AppendGathering(t.topic, t.limits, publishes, b.close, done)
	} else {
		s.c.Store.Append(t.topic, t.limits, publishes, done)
	}
}

// join adds waiting publishes to the append of t, if the store has not sent that yet. They must not overtake a gap.
func (s *stored) join(t *calls) {
	for len(t.waiting) > 0 && t.gaps == 0 && !s.passes(t.waiting[0]) && t.batch.join(t.waiting[0]) {
		t.waiting = t.waiting[1:]
	}
}

// passes reports whether r is delivered without an append. If a shared store has lost the publish of
// another site, an append would put it behind the later ones of that site.
func (s *stored) passes(r publish.Request) bool {
	b := r.GetBroadcast()
	return b.GetSkipHistory() || b.GetEpoch() != 0 && s.c.Sites != nil && s.c.Sites.Shares(r.GetSite())
}

// then returns the callback for an append of t. It handles the result, and begins the next append.
func (s *stored) then(t *calls, handle func([]history.Appended, error)) func([]history.Appended, error) {
	return func(results []history.Appended, err error) {
		s.c.Lock(t.group, func() {
			t.appending, t.batch = false, nil
			handle(results, err)
			if err == nil {
				s.appendGap(t)
			}
			s.advance(t)
		})
	}
}

func (s *stored) appended(t *calls, requests []publish.Request, results []history.Appended, err error) {
	if err != nil {
		s.failed(t, requests, err)
		return
	}
	s.reportDoubt(t)
	for i, r := range requests {
		s.c.Budget.Return(r)
		switch {
		case results[i].Overtaken:
			s.c.Done(r, overtaken())
		case results[i].Repeated: // the router that added it may have failed before it delivered it
			s.c.Subscribers.Announce(t.topic, results[i].Position)
			s.c.Done(r, publish.Outcome{Owner: s.c.Owners.Self, Position: results[i].Position, Repeated: true})
		default:
			s.c.Deliver(r, history.Stamp(r.GetBroadcast(), results[i].Position))
		}
	}
}

// failed refuses the publishes of an append, and the waiting ones that must not overtake them.
func (s *stored) failed(t *calls, requests []publish.Request, err error) {
	var refusal interface{ NotAppended() bool }
	failure := publish.Outcome{
		Error:     publish.Unavailable,
		Uncertain: !errors.As(err, &refusal) || !refusal.NotAppended(),
		Reason:    "the history store failed: " + strings.ToValidUTF8(err.Error(), "?"), // peers decode only UTF-8
	}
	refuse := func(r publish.Request, o publish.Outcome) {
		s.c.Budget.Return(r)
		s.c.Done(r, o)
	}
	for _, r := range requests {
		refuse(r, failure)
	}
	t.waiting = slices.DeleteFunc(t.waiting, func(r publish.Request) bool {
		switch {
		case r.GetChain() != 0:
			refuse(r, publish.Stopped())
		case failure.Uncertain && r.Peer != "" && len(r.GetKey()) > 0: // the peer sends them all again, in their order
			refuse(r, failure)
		default:
			return false
		}
		return true
	})
	if failure.Uncertain {
		t.late = s.c.Now().Add(LateTime)
		s.doubt(t)
		s.check(t)
	}
}

// Break implements [Log].
func (s *stored) Break(topic string, limits namespace.History) {
	t := s.open(topic, limits)
	t.gaps++
	s.appendGap(t)
}

// appendGap gives the missing messages an offset, and keeps no message up to it. No read can then
// continue an earlier position.
func (s *stored) appendGap(t *calls) {
	if t.appending || t.gaps == 0 {
		return
	}
	gaps, nothing := t.gaps, t.limits
	nothing.Size = 0
	t.appending = true
	gap := []*meshv1.Publish{{Broadcast: &meshv1.Broadcast{Topic: t.topic}}}
	s.c.Store.Append(t.topic, nothing, gap, s.then(t, func(results []history.Appended, err error) {
		if err != nil { // Tick repeats it, and the store reports its problem
			return
		}
		t.gaps -= gaps
		if s.c.Owners.Owns(t.topic) {
			s.c.Subscribers.Announce(t.topic, results[0].Position)
		}
	}))
}

// Appends implements [Log].
func (s *stored) Appends(topic string) bool {
	t := s.groups[ring.Group(topic)][topic]
	return t != nil && t.appending
}

// AppendsForOthers implements [Log].
func (s *stored) AppendsForOthers() (found bool) {
	s.each(func(t *calls) { found = found || (t.appending || !t.late.IsZero()) && !s.c.Owners.Owns(t.topic) })
	return found
}
