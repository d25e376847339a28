package descriptors

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/skein-mesh/skein/internal/steps"
)

// ErrLimit means that the budget has no descriptor for another outgoing connection.
var ErrLimit = errors.New("the process is at its limit of descriptors, raise it (ulimit -n) or add members")

// maxDialed returns how many connections a process with members may open.
func (b Budget) maxDialed() int64 { return int64(b.Connections - b.Connections/4) }

// Dial opens a connection that counts toward the budget until it is closed. Without [Limiter.Share], such
// connections get at most three quarters of the budget, so that a slow server cannot keep edges and
// routers from connecting. A nil Limiter has no limit.
func (l *Limiter) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	if l == nil {
		return new(net.Dialer).DialContext(ctx, network, address)
	}

	fits := l.take(ctx, &l.dialed)
	if !fits {
		limit := l.budget().Connections
		l.refusals.Add(ctx, steps.RefusedDescriptors, address, "connection not opened: "+ErrLimit.Error(), "connections", limit)
		if ctx.Err() != nil { // Like a slow connect, this lets a call try again until its own deadline.
			return nil, fmt.Errorf("%s: %w", ErrLimit.Error(), ctx.Err())
		}
		return nil, ErrLimit
	}

	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		l.release(&l.dialed)
		return nil, err //nolint:wrapcheck // it names the address
	}
	return l.counted(conn, &l.dialed), nil
}
