package outbox

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/telemetry"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// renewalInterval is the longest pause between two renewals of a claim.
const renewalInterval = time.Second

// resetAfter is the number of lost marks in a row that no replaced session explains.
const resetAfter = 3

// permit is the result of a renewal.
type permit struct {
	until    time.Time     // the reader may send rows before this time
	router   error         // why the fleet is unknown
	database error         // why the marks are unknown
	replaced chan struct{} // is closed after the next renewal
}

// valid uses the wall clock too, because the monotonic one stops while a laptop sleeps.
func (p *permit) valid() bool { return time.Until(p.until) > 0 && time.Until(p.until.Round(0)) > 0 }

// claim keeps the table for the readers of one fleet. Each renewal checks in at a router, reads the
// marks of the table, and adds one if this fleet has precedence.
type claim struct {
	// Static after construction.
	db       *database
	routers  *routers
	log      *slog.Logger
	tel      *telemetry.Telemetry
	embedded bool          // the fleet ends with this process
	wakeup   chan struct{} // has room for one

	permit atomic.Pointer[permit]
	heard  atomic.Pointer[mark] // of the latest withdrawal; nil before the first one

	// Owned by the goroutine of Run.
	precedence precedence
	patience   time.Duration // for the database
	marked     bool          // the last renewal has added a mark
	lost       int           // renewals in a row that have not found the mark of the previous one
	blind      bool          // the database has refused to show the marks
	public     []string      // roles with rights on the table
	audit      audit
}

func newClaim(r *Reader, tel *telemetry.Telemetry, embedded bool) *claim {
	c := &claim{db: r.db, routers: r.routers, log: r.log, tel: tel, embedded: embedded, wakeup: make(chan struct{}, 1), patience: minPatience}
	c.audit = audit{db: r.db, log: r.log}
	c.permit.Store(&permit{database: errUnread, replaced: make(chan struct{})})
	return c
}

// Run renews the claim until ctx ends.
func (c *claim) Run(ctx context.Context) error {
	retries := newBackoff()
	for ctx.Err() == nil {
		waited, public := c.precedence.waiting(), c.public
		next := c.renew(ctx)
		close(c.permit.Swap(next).replaced)
		pause := renewalInterval
		switch {
		case c.logChanges(ctx, waited, public):
			continue // so that doctor agrees with the log
		case next.router != nil || next.database != nil:
			pause = min(pause, retries.Next())
		case c.marked && c.precedence.kind == development:
			pause /= 10 // production begins without waiting for this reader
		default:
			retries.Failures = 0
		}

		paused := time.After(wait.Jitter(pause, 0.1, 0)) // jitter separates fleets that began together
		if next.router == nil && next.database == nil {
			c.audit.update(ctx, c.patience)
		}
		select {
		case <-paused:
		case <-c.wakeup:
			c.lost = 0 // the reader has closed its sessions itself
		case <-ctx.Done():
		}
	}
	if c.embedded && c.permit.Load().valid() {
		c.withdraw(ctx)
	}
	return nil
}

// spanProblem returns why the reader cannot export its spans, or "". An embedded reader's process reports that itself.
func (c *claim) spanProblem() string {
	for _, f := range c.tel.Findings() {
		if f.GetCheck() == checks.SpansLost.Name() && !c.embedded {
			return f.GetText()
		}
	}
	return ""
}

// renew returns the next permit. After a failure, the last one lasts as long as other fleets wait.
func (c *claim) renew(ctx context.Context) *permit {
	next := &permit{until: c.permit.Load().until, replaced: make(chan struct{})}
	continued := c.marked && c.permit.Load().valid()
	c.marked = false
	resp, err := c.routers.checkIn(ctx, &routerv1.CheckInRequest{
		Waiting: c.precedence.waiting(), PublicRoles: c.public, SpanProblem: c.spanProblem(),
		AlteredFunction: c.audit.altered, FunctionUsed: c.audit.function.used,
	})
	if err != nil {
		next.router = err // without new marks, a reader that has a router can take over
		return next
	}
	if len(resp.GetFleet()) == 0 { // earlier releases share the table with every reader
		next.until = time.Now().Add(takeoverTime)
		return next
	}
	kind := production
	if resp.GetDevelopment() {
		kind = development
	}
	c.precedence.identify(kind, resp.GetFleet(), time.Now())
	call, cancel := context.WithTimeout(ctx, c.patience)
	defer cancel()
	err = c.db.inspect(call, c.patience, func(tx pgx.Tx) error {
		public, err := publicRoles(call, tx)
		if err != nil {
			return err
		}
		c.public = public
		return c.mark(call, tx, continued, next)
	})
	switch {
	case err == nil:
		c.patience = max(c.patience-time.Second, minPatience)
	case sqlState(err) == insufficientPrivilege && !wrongLogin(err) && !c.precedence.waiting():
		if !c.blind {
			c.log.WarnContext(ctx, "cannot check whether another Skein reads the outbox; grant the missing right", "error", err)
		}
		c.blind, next.until = true, time.Now().Add(takeoverTime)
	default:
		if errors.Is(err, context.DeadlineExceeded) {
			c.patience = min(2*c.patience, maxPatience) // the server may only be slow
		}
		c.precedence.interrupt(time.Now())
		next.database = explain(err)
	}
	return next
}

// mark adds a mark if the fleet has precedence, and sets the end of the permit. Two fleets can find
// a table free at the same time, so a first mark counts only if no other has appeared beside it.
func (c *claim) mark(ctx context.Context, tx pgx.Tx, continued bool, next *permit) error {
	now := time.Now()
	b, err := readBoard(ctx, tx)
	if err != nil {
		return err
	}
	c.lost++
	if !continued || slices.ContainsFunc(b.marks, func(m mark) bool { return m.fleet == c.precedence.fleet }) {
		c.lost = 0
	}
	if end := c.heard.Load(); end != nil {
		b.marks = append(b.marks, *end)
	}
	released := c.precedence.released
	if !c.precedence.decide(b.marks, b.now, now) {
		if c.precedence.released && !released {
			c.log.InfoContext(ctx, "the other Skein has released the outbox", "wait", handoverTime)
		}
		next.until = time.Time{}
		return nil
	}
	if err := b.put(ctx, c.precedence.kind, c.precedence.fleet); err != nil {
		return err
	}
	if !continued {
		return c.mark(ctx, tx, true, next)
	}
	c.marked, next.until = true, now.Add(takeoverTime)
	return nil
}

// hear notes a withdrawal in the payload of a notification. Applications may send other payloads.
func (c *claim) hear(payload string) {
	end := mark{kind: stopped}
	if _, err := fmt.Sscanf(payload, withdrawal, &end.fleet, &end.second); err == nil {
		c.heard.Store(&end)
		wait.Wake(c.wakeup)
	}
}

// logChanges logs the problems that a renewal has found, and reports whether there is a new one.
func (c *claim) logChanges(ctx context.Context, waited bool, public []string) bool {
	waits := c.precedence.waiting() && !waited
	if waits {
		fix := "give each its own database, or stop the other one; this one takes over within " + takeoverTime.String()
		if c.precedence.outranked {
			fix = "start skein dev again without SKEIN_DATABASE, or with a database of its own; it never takes over from production"
		}
		c.log.WarnContext(ctx, "the outbox waits, because another Skein reads its table", "fix", fix)
	}
	exposed := len(c.public) > 0 && !slices.Equal(c.public, public)
	if exposed {
		c.log.WarnContext(ctx, "public roles have rights on the outbox", "fix", revocation(c.public))
	}
	if c.lost == resetAfter && c.marked {
		c.log.WarnContext(ctx, "the pooler resets its sessions, so another Skein could take rows of the outbox",
			"fix", "connect to the server itself, or turn off server_reset_query_always or pool_discard")
	}
	return waits || exposed
}

// withdraw shortens the wait of the next process.
func (c *claim) withdraw(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), renewalInterval)
	defer cancel()
	err := c.db.inspect(ctx, renewalInterval, func(tx pgx.Tx) error {
		b, err := readBoard(ctx, tx)
		if err != nil {
			return err
		}
		return b.put(ctx, stopped, c.precedence.fleet)
	})
	if err != nil {
		c.log.InfoContext(ctx, "cannot release the outbox, so its claim expires instead", "error", err)
	}
}
