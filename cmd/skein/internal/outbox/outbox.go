// Package outbox publishes the rows of the PostgreSQL table skein_outbox, and deletes them.
//
// Two workers share the topics. One publishes fresh rows, many topics in each call. If a row
// fails, its topic belongs to the other worker, which repeats only this row until it succeeds.
// All state is in the table, and each worker holds an advisory lock during a transaction, so any
// number of processes can run. No worker remembers a position, so a late commit is not skipped.
package outbox

import (
	"cmp"
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/pkg/conf"
	"github.com/skein-mesh/skein/pkg/lifecycle"
	"github.com/skein-mesh/skein/pkg/metrics"
	"github.com/skein-mesh/skein/pkg/telemetry"
)

const (
	reconnectPause = 500 * time.Millisecond
	probeTimeout   = 1500 * time.Millisecond // of a health check, and of the query for metrics
)

// Deps are the connections of a reader.
type Deps struct {
	Routers   []*grpc.ClientConn // at least one
	Timeout   time.Duration      // of a call of a router
	Telemetry *telemetry.Telemetry
}

// Reader publishes the rows of one table.
type Reader struct {
	// Static after construction.
	config       Options
	log          *slog.Logger
	pool         *pgxpool.Pool
	notify       *pgx.ConnConfig
	routers      *routers
	fresh, retry *worker

	failures atomic.Int64
}

// New returns a reader. It does not connect yet.
func New(o Options, d Deps) (*Reader, error) {
	database, err := parseURL(o.Database)
	if err != nil {
		return nil, &conf.Error{Problems: []string{"database: " + err.Error()}}
	}
	notify, err := parseURL(cmp.Or(o.NotifyDatabase, o.Database))
	if err != nil {
		return nil, &conf.Error{Problems: []string{"notify-database: " + err.Error()}}
	}
	tel, ctx := d.Telemetry, context.Background()
	r := &Reader{config: o, log: tel.Log, notify: notify.ConnConfig, routers: &routers{conns: d.Routers, timeout: d.Timeout, log: tel.Log}}
	if r.pool, err = pgxpool.NewWithConfig(ctx, database); err != nil {
		return nil, explain(err)
	}
	r.fresh, r.retry = newWorker(r, freshLock, inTurns(), r.routers.together), newWorker(r, retryLock, readRetries, r.routers.separately)
	r.fresh.other, r.retry.other = r.retry, r.fresh
	return r, r.observe(ctx, tel.Meter)
}

// Run publishes rows until ctx ends. It waits for a database or a router that is unreachable.
func (r *Reader) Run(ctx context.Context) error {
	defer r.pool.Close()
	return lifecycle.Run(ctx, lifecycle.Func(r.listen), r.retry, r.fresh)
}

// Ready returns the reason why rows cannot be published now, or nil.
func (r *Reader) Ready(ctx context.Context) error {
	if problem := cmp.Or(r.fresh.problem.Load(), r.retry.problem.Load()); problem != nil {
		return *problem
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	return r.routers.ready(ctx)
}

// observe registers the metrics. Those of the table are absent while it cannot be read.
func (r *Reader) observe(ctx context.Context, meter metric.Meter) error {
	set := metrics.New(meter)
	var (
		sent     = set.Counter("skein.outbox.published", "", "Rows that routers accepted from this process.")
		failures = set.Counter("skein.outbox.failures", "", "Failed publishes of rows that are tried again.")
		up       = set.Gauge("skein.outbox.database.up", "", "Whether the table can be read.")
		rows     = set.Gauge("skein.outbox.rows", "", "Rows in the table, by state: waiting or invalid.")
		age      = set.Seconds("skein.outbox.oldest_row.age", "Time since the oldest waiting row was inserted; 0 without one.")
	)
	return set.Observe(func(o metric.Observer) {
		metrics.Int(o, sent, r.routers.published.Load())
		metrics.Int(o, failures, r.failures.Load())
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), probeTimeout)
		defer cancel()
		var waiting, aside int64
		var oldest float64
		err := r.pool.QueryRow(ctx, backlogSQL).Scan(&waiting, &aside, &oldest)
		metrics.Bool(o, up, err == nil)
		if err != nil {
			r.log.WarnContext(ctx, "cannot measure the outbox", "error", explain(err))
			return
		}
		metrics.Int(o, rows, waiting, "state", "waiting")
		metrics.Int(o, rows, aside, "state", "invalid")
		o.ObserveFloat64(age, oldest)
	})
}
