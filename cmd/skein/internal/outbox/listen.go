package outbox

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"
)

// pingAfter is the time without a notification after which the connection is checked.
const pingAfter = 15 * time.Second

var errPooler = errors.New("the connection leads to a pooler")

// listen wakes the worker for fresh rows at each notification, until ctx ends.
func (r *Reader) listen(ctx context.Context) error {
	for {
		err := r.listenOnce(ctx)
		var again <-chan time.Time
		if errors.Is(err, errPooler) {
			r.log.InfoContext(ctx, "the database is behind a pooler, so rows wait for the next poll; set notify-database to avoid that", "poll", r.config.Poll.String())
		} else if ctx.Err() == nil {
			r.log.WarnContext(ctx, "cannot listen for notifications, polling meanwhile", "error", explain(err))
			again = time.After(reconnectPause)
		}
		select {
		case <-again:
		case <-ctx.Done():
			return nil
		}
	}
}

func (r *Reader) listenOnce(ctx context.Context) error {
	conn, err := pgx.ConnectConfig(ctx, r.notify)
	if err != nil {
		return err
	}
	defer conn.Close(ctx) //nolint:errcheck // it closes the socket in any case
	// A pooler invents the process id of a connection. LISTEN would stay on one of its server
	// connections, and send the notifications to its other clients.
	var pid uint32
	if err := conn.QueryRow(ctx, "SELECT pg_backend_pid()").Scan(&pid); err != nil {
		return err
	}
	if pid != conn.PgConn().PID() && r.config.NotifyDatabase == "" {
		return errPooler
	}
	for {
		// Repeating LISTEN has no effect, but finds a dead connection.
		call, cancel := context.WithTimeout(ctx, pingAfter)
		_, err := conn.Exec(call, "LISTEN skein_outbox")
		cancel()
		if err != nil {
			return err
		}
		for err == nil {
			r.fresh.wake()
			call, cancel := context.WithTimeout(ctx, pingAfter)
			_, err = conn.WaitForNotification(call)
			cancel()
		}
		if !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
	}
}
