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
type checker struct {
	*Store

	verifier *verifier      // has its own goroutine until the store stops
	running  sync.WaitGroup // the goroutines that the checker has started

	endFirstAttempt func()                 // closes firstAttempt
	dialedAt        time.Time              // when it last tried
	probes          map[string]*scriptCall // of the last check, by root
	reached         int                    // probes whose problem, if any, a new connection would not solve
	healthyRoots    []string               // roots of the probes without a problem
	announcedEnds   uint64                 // ended histories of which the probes have told the other routers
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
	var replicas int // checks wait for them from the first failed call on: they can start after the router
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

// report publishes the result of a check.
func (ch *checker) report(ctx context.Context, err error, failure *error) {
	log := ch.options.Log
	hadProblem := ch.Problem() != ""
	switch {
	case ctx.Err() != nil:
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
