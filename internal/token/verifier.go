package token

import (
	"context"
	"log/slog"
	"net/http"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/filewatch"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/grant"
)

// Intervals for reading keys.
const (
	// MinRefetch is the minimum time between two fetches of the JWKS.
	MinRefetch = 10 * time.Second

	dueInterval = 5 * time.Second // Run checks this often whether a fetch is due.
)

// maxParked is the maximum number of tokens that wait for a fetch, and of tokens that
// wait for a slow check. With [Config.MaxBytes], it limits their memory.
const maxParked = 1024

// Verifier checks tokens. Verify may be called concurrently, and Run only once.
//
// Each check uses one immutable [keySet], which a new reading replaces as a whole. A token that cannot be decided at
// once waits in one of two bounded places: in parked for the end of the next fetch, or in slow for a worker. When Run
// ends, it fails the tokens in both, and no further token can enter them.
type Verifier struct {
	// Static after construction.
	log         *slog.Logger
	client      *http.Client
	wake        chan struct{} // capacity one: a token waits for keys
	slow        chan parked   // tokens whose check takes long
	revocations chan struct{} // capacity one

	keys   atomic.Pointer[keySet]
	counts counts

	watcher filewatch.Watcher // Code that reads the key files without it must call its Forget.

	// Owned by Run.
	fetched time.Time // end of the last fetch
	retries bool      // the last fetch has failed, so the next one is due after retryTime

	reading sync.Mutex       // guards the fields below
	files   map[source]*file // empty before Run
	jwks    []*key           // nil before the first successful fetch

	problems atomic.Pointer[[]FileProblem]

	mu       sync.Mutex // guards the fields below
	parked   []parked
	phase    phase
	fetching bool
	tried    time.Time // when the last fetch began
	failed   bool      // the last fetch failed
}

// phase is the state of a verifier.
type phase int

const (
	beginning phase = iota // no keys were read yet
	running
	stopped
)

// parked is a token that waits for its check.
type parked struct {
	token string
	done  func(*grant.Grant, error)
}

// New returns a verifier that has no keys before Run. c must be valid.
func New(c Config, log *slog.Logger, meter metric.Meter) (*Verifier, error) {
	v := &Verifier{
		revocations: make(chan struct{}, 1), log: log, client: newClient(), files: map[source]*file{},
		wake: make(chan struct{}, 1), slow: make(chan parked, maxParked),
	}
	v.keys.Store(newKeySet(nil, c.Enabled()).under(newPolicy(c)))
	return v, v.observe(meter)
}

// config returns the configuration in effect.
func (v *Verifier) config() *Config { return &v.keys.Load().policy.Config }

// Verify checks a token. It calls done exactly once: with the grant of the token, or with
// an error that wraps one of package grant. The details of this error are for logs, not
// for clients. Verify does not block. It calls done before it returns, unless the key of
// the token is not known yet or the check is slow. In these cases, a goroutine of Run
// calls done, without holding a lock.
func (v *Verifier) Verify(token string, done func(*grant.Grant, error)) {
	switch {
	case token == "":
		done(nil, grant.ErrMissing)
	case !v.config().Enabled():
		v.finish(decision{outcome: unchecked, detail: errNoConfig}, done)
	default:
		v.decide(parked{token, done}, atOnce)
	}
}

// decide checks a token, or lets it wait for keys or for a slow check.
func (v *Verifier) decide(p parked, within time.Duration) {
	for {
		keys := v.keys.Load()
		result, want := keys.policy.rules.check(p.token, keys, within)

		then, reason := final, error(nil)
		switch want {
		case moreTime:
			then, reason = v.postpone(p)
		case moreKeys:
			then, reason = v.park(p, keys)
		case nothing:
		}

		switch then {
		case waits:
			return
		case again:
			continue
		case undecidable:
			result = decision{outcome: undecided, detail: reason}
		case final:
		}

		v.finish(result, p.done)
		return
	}
}

func (v *Verifier) finish(result decision, done func(*grant.Grant, error)) {
	v.counts.add(result.outcome)
	done(result.grant, result.err())
}

// parking says what happens to a token after a check.
type parking int

const (
	final       parking = iota // the result of its check stands
	waits                      // it is checked later
	again                      // it must be checked again, because other keys were read meanwhile
	undecidable                // it cannot be checked now
)

// park lets a token wait for the next keys, if its key may be among them. checked
// contains the keys that it was checked with.
func (v *Verifier) park(p parked, checked *keySet) (parking, error) {
	v.mu.Lock()
	defer v.mu.Unlock()

	recent := !v.tried.IsZero() && time.Since(v.tried) < MinRefetch
	switch {
	case v.keys.Load() != checked:
		return again, nil
	case v.phase == stopped:
		return undecidable, errStopped
	case v.phase == beginning || v.fetching: // keys are on their way, so the token waits for them
	case v.config().JWKS == "", recent && !v.failed: // there is no JWKS, or a fresh one lacks the key
		return final, nil
	case recent: // the fetch has failed, and it is too early for another one
		return undecidable, errFetch
	}

	if len(v.parked) >= maxParked {
		return undecidable, errOverloaded
	}
	v.parked = append(v.parked, p)
	wait.Wake(v.wake)
	return waits, nil
}

// postpone queues a token for a slow check.
func (v *Verifier) postpone(p parked) (parking, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.phase == stopped {
		return undecidable, errStopped
	}

	select {
	case v.slow <- p:
		return waits, nil
	default:
		return undecidable, errBusy
	}
}

// work makes slow checks until ctx ends.
func (v *Verifier) work(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case p := <-v.slow:
			v.decide(p, anyTime)
		}
	}
}

// Run reads keys until ctx ends. It returns an error if a key file cannot be read at the
// start. Later, the last valid keys remain if a file or the JWKS cannot be read. When Run
// ends, waiting tokens fail with [grant.ErrUnavailable].
func (v *Verifier) Run(ctx context.Context) error {
	defer v.stop()

	paths := func() []string {
		c := v.config()
		return slices.Concat(c.Keys, c.Secrets)
	}
	v.watcher.ChangedNow(paths()...) // This comes first, so that a change during the reading is noticed later.
	if err := v.readFiles(); err != nil {
		return err
	}

	var workers sync.WaitGroup
	defer workers.Wait() // before stop
	workers.Go(func() { v.watcher.Run(ctx, paths, func() { v.followFiles(ctx) }) })
	for range max(1, runtime.GOMAXPROCS(0)/2) {
		workers.Go(func() { v.work(ctx) })
	}

	v.refetch(ctx)
	tick := time.NewTicker(dueInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-v.wake:
			if v.waiting() {
				v.refetch(ctx)
			}
		case <-tick.C:
			if v.config().JWKS != "" && v.fetchIsDue() {
				v.refetch(ctx)
			}
		}
	}
}

func (v *Verifier) fetchIsDue() bool {
	since := time.Since(v.fetched)
	retryDue := v.retries && since >= retryTime
	return since >= v.config().Refresh || retryDue
}

func (v *Verifier) waiting() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return len(v.parked) > 0
}

// refetch fetches the JWKS, if there is one, and checks all tokens that wait.
func (v *Verifier) refetch(ctx context.Context) {
	v.begin()
	var err error
	if v.config().JWKS != "" {
		err = v.fetch(ctx)
	}
	v.publish()

	v.fetched = time.Now()
	v.retries = err != nil
	if err != nil {
		v.counts.jwksFailures.Add(1)
		v.log.WarnContext(ctx, "cannot fetch the JWKS, keeping the last keys", "url", conf.Redact(v.config().JWKS), "error", err)
	}

	keys := v.keys.Load()
	waiting := v.end(err)
	for _, p := range waiting {
		result, want := keys.policy.rules.check(p.token, keys, anyTime)
		if want == moreKeys && err != nil {
			result = decision{outcome: undecided, detail: errFetch}
		}
		v.finish(result, p.done)
	}
}

// begin records the start of a fetch.
func (v *Verifier) begin() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.fetching, v.tried = true, time.Now()
}

// end records the result of a fetch, and returns the tokens that waited for it.
func (v *Verifier) end(err error) []parked {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.phase = running
	v.fetching = false
	v.failed = err != nil
	waiting := v.parked
	v.parked = nil
	return waiting
}

// publish makes the keys that were read available for checks.
func (v *Verifier) publish() {
	v.reading.Lock()
	defer v.reading.Unlock()
	v.publishUnder(v.keys.Load().policy)
}

// publishUnder is [Verifier.publish] with the policy p. The caller holds v.reading.
func (v *Verifier) publishUnder(p *policy) {
	var all []*key
	for _, s := range p.sources() {
		all = append(all, v.files[s].keys...)
	}

	partial := p.JWKS != "" && v.jwks == nil
	keys := newKeySet(append(all, v.jwks...), partial).under(p)
	earlier := v.keys.Swap(keys)
	if keys.differs(earlier) {
		wait.Wake(v.revocations)
	}
}

func (v *Verifier) stop() {
	v.mu.Lock()
	v.phase = stopped
	waiting := v.parked
	v.parked = nil
	for len(v.slow) > 0 {
		waiting = append(waiting, <-v.slow)
	}
	v.mu.Unlock()

	for _, p := range waiting {
		v.finish(decision{outcome: undecided, detail: errStopped}, p.done)
	}
}
