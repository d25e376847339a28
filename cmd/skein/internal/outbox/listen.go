package outbox

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/skein-mesh/skein/internal/wait"
)

// pingAfter is the time without a notification after which the connection is checked.
const pingAfter = 15 * time.Second

var errPooler = errors.New("the connection leads to a pooler")

// listen wakes the fresh worker at each notification, until ctx ends. The worker also polls, so a failure here only
// delays rows, and never ends the reader.
func (r *Reader) listen(ctx context.Context) error {
	backoff := newBackoff()
	for {
		began := time.Now()
		err := r.listenOnce(ctx)
		if errors.Is(err, errPooler) {
			r.log.InfoContext(ctx,
				"the database is behind a pooler, so rows wait for the next poll; set notify-database to avoid that",
				"poll", r.options.Poll.String())
			<-ctx.Done()
		}
		if ctx.Err() != nil {
			return nil //nolint:nilerr // the stop has caused it
		}

		r.log.WarnContext(ctx, "cannot listen for notifications, polling meanwhile", "error", explain(err))
		r.fresh.wake()

		if time.Since(began) > pingAfter {
			backoff.Failures = 0
		}
		wait.Sleep(ctx, 2*backoff.Next())
	}
}

// listenOnce listens on one connection, and returns the error that ends it.
func (r *Reader) listenOnce(ctx context.Context) error {
	server, err := parseURL(cmp.Or(r.options.NotifyDatabase, r.options.Database))
	if err != nil {
		return err
	}
	conn, err := pgx.ConnectConfig(ctx, server.ConnConfig)
	if err != nil {
		return err
	}
	defer conn.Close(ctx) //nolint:errcheck // it closes the socket in any case

	// LISTEN would stay on one server connection of a pooler, and send the notifications to its other clients.
	callCtx, cancel := context.WithTimeout(ctx, pingAfter)
	defer cancel()
	pooled, err := behindPooler(callCtx, conn)
	if err != nil {
		return err
	}
	if pooled && r.options.NotifyDatabase == "" {
		return errPooler
	}

	first := true
	for {
		// Repeating LISTEN has no effect, but finds a dead connection.
		callCtx, cancel := context.WithTimeout(ctx, pingAfter)
		_, err := conn.Exec(callCtx, "LISTEN skein_outbox")
		cancel()
		if err != nil {
			return err
		}

		if first { // Rows may have arrived before the first LISTEN.
			r.fresh.wake()
			first = false
		}

		err = r.receiveNotifications(ctx, conn)
		if !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
	}
}

// receiveNotifications runs until the connection fails, or has been silent for pingAfter. In the second case, its
// error is [context.DeadlineExceeded].
func (r *Reader) receiveNotifications(ctx context.Context, conn *pgx.Conn) error {
	for {
		callCtx, cancel := context.WithTimeout(ctx, pingAfter)
		notification, err := conn.WaitForNotification(callCtx)
		cancel()
		if err != nil {
			return err
		}

		if notification.Payload != "" {
			r.claim.noteWithdrawal(notification.Payload)
		}
		r.fresh.wake()
	}
}
