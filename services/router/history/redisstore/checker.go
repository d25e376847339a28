package redisstore

import (
	"context"
	"sync"
	"time"

	"github.com/skein-mesh/skein/internal/loglimit"
	"github.com/skein-mesh/skein/internal/wait"
)

const (
	// During an outage, the log has warningBurst different errors at once, and then one in each warningInterval.
	// The error of the same cause often differs, because it names the port of a connection.
	warningInterval = 30 * time.Second
	warningBurst    = 3
)

// checker connects a store, checks that it works, and stops it. Only the goroutine of [Store.Run] uses it.
//
// While the store has no problem, a check runs every checkInterval, or at the next tick if a failed call or the
// verifier requests it. A failed check sets the problem, and checks then run at every tick, with a new client if that
// may help. The first check that succeeds clears the problem and begins a new generation, because histories may have
// changed during the outage. A new store has a problem too, so its first check connects.
type checker struct {
	*Store

	verifier *verifier      // has its own goroutine until the store stops
	running  sync.WaitGroup // the goroutines that the checker has started

	endFirstAttempt func()                 // closes firstAttempt; further calls do nothing
	dialedAt        time.Time              // when the checker last tried to connect
	probes          map[string]*scriptCall // the probes of the last check, by the root of their keys
	reached         int                    // how many of them had no problem that a new connection could solve
	healthyRoots    []string               // the roots of the probes that succeeded
	announcedEnds   uint64                 // how many ended histories the probes have signalled to other routers
	inspection      inspection

	loggedProblem string // the problem that the log has reported last
	warnings      loglimit.Allowance
}

func newChecker(s *Store) *checker {
	return &checker{
		Store:           s,
		verifier:        &verifier{Store: s},
		endFirstAttempt: sync.OnceFunc(func() { close(s.firstAttempt) }),
	}
}

// run checks the store, and runs its other background work, until ctx ends.
func (ch *checker) run(ctx context.Context) {
	defer ch.stop(ctx)
	ch.running.Go(func() { ch.keepRegistered(ctx) })
	ch.running.Go(func() { ch.verifier.run(ctx) })

	ticker := time.NewTicker(retryInterval)
	defer ticker.Stop()
	var checkedAt time.Time
	// Replicas can start later than the router, so checks wait for them only once a call has failed.
	var replicas int
	for {
		failure := ch.failure.Swap(nil)
		if failure != nil {
			replicas = ch.options.Replicas
		}

		mustAnnounce := ch.announcementDue.Swap(false)
		urgent := mustAnnounce || failure != nil || ch.Problem() != "" || ch.clientOutdated.Load()
		if urgent || time.Since(checkedAt) >= checkInterval {
			checkedAt = time.Now()
			err := ch.check(ctx, replicas)
			ch.report(ctx, err, failure)
			ch.endFirstAttempt()
			if err == nil {
				ch.inspect(ctx, ch.conn.Load().client, ch.healthyRoots)
			}
		}

		if c := ch.conn.Load(); c != nil {
			if err := ch.expiring.flush(ctx, c.client); err != nil {
				ch.failure.Store(new(ch.explain(err)))
			}
		}

		if !wait.For(ctx, ticker.C) {
			return
		}
	}
}

// report makes err, the result of a check, the problem of the store, and logs changes. failure is the error of the call
// that requested the check, if any. It is logged only if no outage explains it.
func (ch *checker) report(ctx context.Context, err error, failure *error) {
	log := ch.options.Log
	hadProblem := ch.Problem() != ""
	switch {
	case ctx.Err() != nil: // an interrupted check says nothing about Redis
	case err != nil:
		ch.problem.Store(new(err.Error()))
		if ch.loggedProblem == err.Error() {
			return
		}
		allowed := ch.warnings.Take(time.Now(), warningInterval, warningBurst)
		if allowed {
			ch.loggedProblem = err.Error()
			log.WarnContext(ctx, "history store unusable, publishes to topics with a history fail",
				"address", ch.hosts, "err", err)
		}
	case hadProblem:
		ch.generation.Add(1)
		ch.problem.Store(new(""))
		ch.loggedProblem = ""
		ch.warnings = loglimit.Allowance{}
		log.InfoContext(ctx, "connected to the history store", "address", ch.hosts, "info_allowed", !ch.noInfo.Load())
	case failure != nil:
		log.WarnContext(ctx, "call of the history store failed", "err", *failure)
	}
}
