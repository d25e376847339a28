package handlers

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc/resolver"

	"github.com/skein-mesh/skein/internal/wait"
)

// resolveInterval is the time between two DNS queries for the name of a backend.
const resolveInterval = 3 * time.Second

// polling resolves a name periodically, so that new instances of a backend get calls. The DNS
// resolver of gRPC queries again only after a connection has ended, and at most every 30 s.
// Only a setting of the whole process changes that, so polling builds a resolver for each query.
type polling struct{ resolver.Builder }

// Build implements [resolver.Builder].
func (b polling) Build(target resolver.Target, conn resolver.ClientConn, opts resolver.BuildOptions) (resolver.Resolver, error) {
	p := &poller{ClientConn: conn, resolved: make(chan struct{}, 1)}
	build := func() (resolver.Resolver, error) { return b.Builder.Build(target, p, opts) }
	first, err := build()
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background()) //nolint:forbidigo // Close ends it
	p.stop = stop
	p.running.Go(func() { p.run(ctx, first, build) })
	return p, nil
}

// poller is the resolver of one connection, and receives the results of its queries.
type poller struct {
	resolver.ClientConn

	resolved chan struct{} // signals the result of a query; capacity 1
	stop     context.CancelFunc
	running  sync.WaitGroup
	found    bool // any query had addresses; owned by the current query
}

func (p *poller) run(ctx context.Context, query resolver.Resolver, build func() (resolver.Resolver, error)) {
	for {
		wait.For(ctx, p.resolved)
		query.Close()
		if !wait.Sleep(ctx, resolveInterval) {
			return
		}
		var err error
		if query, err = build(); err != nil {
			p.ClientConn.ReportError(err)
			return
		}
	}
}

// UpdateState implements [resolver.ClientConn]. A name without addresses keeps its last ones,
// because a fault of DNS must not close connections that work.
func (p *poller) UpdateState(s resolver.State) error {
	defer wait.Wake(p.resolved)
	empty := len(s.Addresses)+len(s.Endpoints) == 0
	if empty && p.found {
		return nil
	}
	p.found = !empty
	return p.ClientConn.UpdateState(s)
}

// ReportError implements [resolver.ClientConn].
func (p *poller) ReportError(err error) {
	defer wait.Wake(p.resolved)
	p.ClientConn.ReportError(err)
}

// ResolveNow implements [resolver.Resolver]. The next query follows soon enough.
func (*poller) ResolveNow(resolver.ResolveNowOptions) {}

// Close implements [resolver.Resolver].
func (p *poller) Close() {
	p.stop()
	p.running.Wait()
}
