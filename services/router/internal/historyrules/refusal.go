package historyrules

import (
	"context"
	"sync"
	"time"

	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/internal/namespace"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/history"
)

const (
	// refusalTime is how long attempts fail before that is reported. A store notices an outage within 5 s.
	refusalTime = 6 * time.Second
	// maxGaps is the number of topics whose gap is remembered. A forgotten topic gets another one, and so a refetch.
	maxGaps = 1 << 16
)

// refusal is the state of a keeper whose search fails although the store works.
//
// The keeper cannot list the outdated histories then. But a read names its topic, so the keeper ends that history
// before its first read, with the gap that the search would have left. Clients refetch once, and then resume as usual.
type refusal struct {
	mu       sync.Mutex
	err      error     // of the latest attempt; nil unless that was refused
	since    time.Time // of the first refusal in a row
	reported bool
	gaps     map[string]*gap // by topic
}

// gap is the append that ends the cursors of one topic.
type gap struct {
	done chan struct{} // closed when err is set
	err  error
}

// note records the result of an attempt, or nil for one that was not refused. It reports whether the refusals have
// just lasted for [refusalTime].
func (r *refusal) note(err error, now time.Time) (report bool) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.err == nil {
		r.since = now
	}
	r.err = err

	before := r.reported
	r.reported = err != nil && now.Sub(r.since) >= refusalTime
	return r.reported && !before
}

func (r *refusal) active() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.err != nil
}

func (r *refusal) lasts() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.reported
}

// hasEnded reports whether the history of a topic has its gap.
func (r *refusal) hasEnded(topic string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	g := r.gaps[topic]
	return g != nil && g.succeeded()
}

func (g *gap) succeeded() bool { return isClosed(g.done) && g.err == nil }

// end returns when the history of a topic has its gap. Concurrent reads share one, because each would otherwise end
// the cursor that another has just returned.
func (r *refusal) end(ctx context.Context, store history.Store, topic string, limits namespace.History) error {
	g, isNew := r.gapOf(topic)
	if isNew {
		limits.Size = 0 // such an append takes an offset, and keeps no message
		store.Append(topic, limits, []*meshv1.Publish{{}}, func(_ []history.Appended, err error) {
			g.err = err
			close(g.done)
		})
	}

	select {
	case <-g.done:
		return g.err
	case <-ctx.Done():
		return errUnchecked
	}
}

func (r *refusal) gapOf(topic string) (g *gap, isNew bool) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if known := r.gaps[topic]; known != nil && (!isClosed(known.done) || known.err == nil) {
		return known, false
	}

	if r.gaps == nil || len(r.gaps) >= maxGaps {
		r.gaps = map[string]*gap{}
	}
	r.gaps[topic] = &gap{done: make(chan struct{})}
	return r.gaps[topic], true
}

// finish follows the search that has succeeded.
func (r *refusal) finish() (wasReported bool) {
	r.mu.Lock()
	defer r.mu.Unlock()

	wasReported = r.reported
	r.err, r.reported, r.gaps = nil, false, nil
	return wasReported
}

// Findings describes a lasting refusal for skein doctor.
func (k *Keeper) Findings() []*adminv1.Finding {
	r := &k.refusal
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.reported {
		return nil
	}

	return checks.SearchRefused.Findings(checks.Details{
		Subject: "history-store",
		Text:    "Redis refuses the search for histories that were off: " + r.err.Error(),
		Meaning: "Some topics have run without their history, which therefore lacks messages. Until the search " +
			"succeeds, a router empties such a history when it first reads it, so its clients do not recover, and " +
			"refetch their state. Other topics are not affected.",
		Advice: "Fix the error. Usually the ACL of Skein's user lacks +scan, on one server or on all. " +
			"The router keeps trying, and needs no restart.",
	})
}
