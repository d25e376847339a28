package pump

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/internal/wait"
)

// Limits for the pause between two attempts. The pause doubles after each attempt that
// ends within maxPause. It is random within ±50 %, so that the peers of a restarted
// process do not all connect at the same moment.
const (
	minPause = 50 * time.Millisecond
	maxPause = 500 * time.Millisecond
)

// ErrReplaced is the error of a stream that ended because another stream to the same peer
// has replaced it. A [Link] does not log it as a problem.
var ErrReplaced = errors.New("replaced by another stream to this peer")

// Link keeps one stream to a peer open: when a stream ends, it opens the next one. Call
// Run once. The other methods may be called concurrently.
type Link struct {
	Name    string // name of the stream in log messages, such as "load reports"
	Address string // of the peer
	Peer    string // its id; "" accepts any process at the address

	// Dial returns without waiting for the connection.
	Dial func(address string) (*grpc.ClientConn, error)
	// Stream runs one stream until it breaks or its context ends, see [Stream.Client].
	Stream func(context.Context, *grpc.ClientConn, Accepted) error
	Log    *slog.Logger

	conn      atomic.Pointer[grpc.ClientConn]    // of the current stream
	reconnect atomic.Pointer[context.CancelFunc] // ends the current attempt and the pause after it
}

// Accepted reports the id of the connected peer to a [Link]. Further calls for the same
// stream have no effect.
type Accepted func(peer string)

// Run keeps the stream open until ctx ends. It logs when the peer becomes connected or
// unreachable, but not every attempt.
func (l *Link) Run(ctx context.Context) {
	log := l.Log.With("stream", l.Name, "address", l.Address)
	backoff := wait.Backoff{First: minPause, Max: maxPause, Shorter: 0.5, Longer: 0.5}

	failed, wasRefused := false, false
	for ctx.Err() == nil {
		attempt, cancel := context.WithCancel(ctx)
		l.reconnect.Store(&cancel)
		began, peer := time.Now(), ""
		err := l.open(attempt, func(id string) {
			if peer == "" {
				peer = id
				log.InfoContext(ctx, "connected", "peer", peer)
			}
		})

		// A peer that starts later than this process is first unreachable, which must not hide its refusal.
		refused := status.Code(err) == codes.Unauthenticated
		switch {
		case ctx.Err() != nil:
		case errors.Is(err, ErrReplaced):
			log.DebugContext(ctx, "connection replaced", "peer", peer)
		case peer != "":
			log.WarnContext(ctx, "connection broken, reconnecting", "peer", peer, "error", err)
		case failed && refused == wasRefused:
			log.DebugContext(ctx, "connection failed again, retrying", "error", err)
		case grpccall.Hint(err) != "":
			log.WarnContext(ctx, "connection failed, retrying", "error", err, "hint", grpccall.Hint(err))
		default:
			log.WarnContext(ctx, "connection failed, retrying", "error", err)
		}
		failed, wasRefused = true, refused

		if time.Since(began) >= maxPause {
			backoff.Failures = 0
		}
		wait.Sleep(attempt, backoff.Next())
		cancel()
	}
}

// open runs one stream over a new connection. It does not reuse the previous
// connection, because gRPC can take long to detect a half-open one.
func (l *Link) open(ctx context.Context, accepted Accepted) error {
	conn, err := l.Dial(l.Address)
	if err != nil {
		return fmt.Errorf("dial: %w", err)
	}
	defer conn.Close() //nolint:errcheck // the stream has ended

	l.conn.Store(conn)
	defer l.conn.Store(nil)
	return l.Stream(grpccall.To(ctx, l.Peer), conn, accepted)
}

// Reconnect ends the current stream, or the pause before the next one, and
// connects again without a pause.
func (l *Link) Reconnect() {
	if cancel := l.reconnect.Load(); cancel != nil {
		(*cancel)()
	}
}

// Conn returns the connection of the current stream, for other calls to the same
// peer; nil while there is none.
func (l *Link) Conn() *grpc.ClientConn { return l.conn.Load() }
