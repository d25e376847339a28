package descriptors

import (
	"context"
	"errors"
	"net"
	"sync"

	"github.com/skein-mesh/skein/internal/rawio"
	"github.com/skein-mesh/skein/pkg/refusal"
)

// ErrLimit means that the budget has no descriptor for another outgoing connection.
var ErrLimit = errors.New("the process is at its limit of descriptors, raise it (ulimit -n) or add members")

// Dial opens a connection that counts toward the budget until it is closed. Such connections get
// at most three quarters of the budget, so that a slow server cannot keep edges and backends from
// connecting. A nil Limiter has no limit.
func (l *Limiter) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	if l == nil {
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	open, dialed, limit := l.open.Add(1), l.dialed.Add(1), int64(l.budget().Connections)
	release := sync.OnceFunc(func() { l.open.Add(-1); l.dialed.Add(-1) })
	if open > limit || dialed > limit-limit/4 {
		release()
		l.refusals.Add(ctx, refusal.Descriptors, address, "connection not opened: "+ErrLimit.Error(), "connections", limit)
		return nil, ErrLimit
	}
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		release()
		return nil, err //nolint:wrapcheck // it names the address
	}
	return &limitedConn{Conn: rawio.Wrap(conn), release: release}, nil
}
