package steps

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/skein-mesh/skein/internal/loglimit"
)

// Limits of [Recent].
const (
	maxReasons = 64          // refusals with any further reason are neither counted nor logged
	perLine    = time.Second // minimum time between two log lines with the same reason
)

// Recent counts the refusals of the last ten minutes for the first [maxReasons] reasons. It logs at most one
// refusal per second for each reason, so that no client can fill the disk. It also has the
// [Counter] of each step. All methods may be called concurrently. A nil Recent ignores [Recent.Add] and the other
// reports of events, but not every method accepts nil: [Recent.Count] and those that return findings do not.
type Recent struct {
	// Static after construction.
	log *slog.Logger

	steps      [allSteps]Counter
	broadcasts Counter
	needed     Claims
	renewals   renewals
	expired    expiredTokens
	limits     [allLimits]reached

	mu      sync.Mutex // guards the fields below
	reasons map[string]*reasonCount
}

// reasonCount counts the refusals for one reason.
type reasonCount struct {
	window

	totals  map[string]uint64 // since the start, by what was refused
	example string
	lines   loglimit.Allowance
	skipped int // refusals since the latest line
}

// Count is the number of refusals for one reason in the last ten minutes.
type Count struct {
	Reason  string
	Count   uint64
	Latest  time.Time
	Example string // the latest refusal that was logged, as text
}

// NewRecent returns a Recent that writes to log.
func NewRecent(log *slog.Logger) *Recent {
	return &Recent{log: log, reasons: map[string]*reasonCount{}}
}

// Add counts a refusal. It logs what and args, unless it logged the same reason less than
// a second ago. It ignores a new reason once there are [maxReasons].
func (r *Recent) Add(ctx context.Context, reason, what string, args ...any) {
	if r == nil {
		return
	}

	skipped, shown := r.Count(reason, what, time.Now())
	if !shown {
		return
	}
	r.SetExample(reason, what, args)
	r.log.WarnContext(ctx, "refused", append([]any{"what", what, "reason", reason, "not_logged", skipped}, args...)...)
}

// Count counts a refusal without logging it. It ignores a new reason once there are [maxReasons].
// It reports whether to log the refusal, and how many refusals were not logged since
// the last line.
func (r *Recent) Count(reason, what string, now time.Time) (skipped int, shown bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	t := r.reasons[reason]
	if t == nil {
		if len(r.reasons) >= maxReasons {
			return 0, false
		}
		t = &reasonCount{totals: map[string]uint64{}}
		r.reasons[reason] = t
	}

	t.totals[what]++
	t.add(now, 1)

	due := t.lines.Take(now, perLine, 1)
	if !due {
		t.skipped++
		return 0, false
	}

	skipped, t.skipped = t.skipped, 0
	return skipped, true
}

// SetExample keeps a refusal as text.
func (r *Recent) SetExample(reason, what string, args []any) {
	onlyArgs := func(groups []string, a slog.Attr) slog.Attr {
		builtIn := a.Key == slog.TimeKey || a.Key == slog.LevelKey || a.Key == slog.MessageKey
		if len(groups) == 0 && builtIn {
			return slog.Attr{}
		}
		return a
	}
	var text strings.Builder
	slog.New(slog.NewTextHandler(&text, &slog.HandlerOptions{ReplaceAttr: onlyArgs})).Info("", args...)

	r.mu.Lock()
	defer r.mu.Unlock()
	if t := r.reasons[reason]; t != nil {
		t.example = what + ": " + strings.TrimSpace(text.String())
	}
}

// Totals returns how many refusals of what [Recent.Add] and [Recent.Count] have counted since the start, by reason.
func (r *Recent) Totals(what string) map[string]uint64 {
	if r == nil {
		return nil
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	totals := map[string]uint64{}
	for reason, t := range r.reasons {
		totals[reason] = t.totals[what]
	}
	return totals
}

// List returns the refusals of the last ten minutes, the most frequent reason
// first.
func (r *Recent) List() []Count {
	if r == nil {
		return nil
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	var all []Count
	for reason, t := range r.reasons {
		if n := t.sum(now); n > 0 {
			all = append(all, Count{Reason: reason, Count: n, Latest: t.latest, Example: t.example})
		}
	}

	slices.SortFunc(all, func(a, b Count) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Reason, b.Reason))
	})
	return all
}
