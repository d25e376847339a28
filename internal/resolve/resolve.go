// Package resolve lets one gRPC connection look up its name again sooner than gRPC would.
//
// The DNS resolver of gRPC queries again only after a connection has ended, and at most every 30 s. Only a setting
// of the whole process changes that, so this package builds a new resolver for each query.
package resolve

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc/resolver"

	"github.com/skein-mesh/skein/internal/wait"
)

// Every returns a resolver that queries dns periodically, and so also finds addresses that were added.
func Every(interval time.Duration, dns resolver.Builder) resolver.Builder {
	return builder{Builder: dns, interval: interval, always: true}
}

// AfterFailures returns a resolver that queries dns after a connection or a query has failed, at most once in
// each interval. While its connection works, it sends no queries.
func AfterFailures(interval time.Duration, dns resolver.Builder) resolver.Builder {
	return builder{Builder: dns, interval: interval}
}

type builder struct {
	resolver.Builder

	interval time.Duration
	always   bool
}

// Build implements [resolver.Builder].
func (b builder) Build(
	target resolver.Target, conn resolver.ClientConn, opts resolver.BuildOptions,
) (resolver.Resolver, error) {
	// A query for a service config would delay each result while the public DNS is unreachable.
	opts.DisableServiceConfig = true
	p := &poller{ClientConn: conn, resolved: make(chan struct{}, 1), needed: make(chan struct{}, 1)}
	build := func() (resolver.Resolver, error) { return b.Builder.Build(target, p, opts) }
	first, err := build()
	if err != nil {
		return nil, err
	}

	ctx, stop := context.WithCancel(context.Background()) //nolint:forbidigo // Close ends it
	p.stop = stop
	p.running.Go(func() {
		for query := first; ; {
			wait.For(ctx, p.resolved)
			query.Close()

			again := wait.Sleep(ctx, b.interval)
			if again && !b.always {
				again = wait.For(ctx, p.needed)
			}
			if !again {
				return
			}

			query, err = build()
			if err != nil {
				conn.ReportError(err)
				return
			}
		}
	})
	return p, nil
}

// poller is the resolver of one connection, and receives the results of its queries.
type poller struct {
	resolver.ClientConn

	resolved chan struct{} // signals the result of a query; capacity 1
	needed   chan struct{} // signals a failure; capacity 1
	stop     context.CancelFunc
	running  sync.WaitGroup
	found    bool // any query had addresses; owned by the current query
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
	err := p.ClientConn.UpdateState(s)
	if empty || err != nil {
		wait.Wake(p.needed)
	}
	return err
}

// ReportError implements [resolver.ClientConn].
func (p *poller) ReportError(err error) {
	defer wait.Wake(p.resolved)
	wait.Wake(p.needed)
	p.ClientConn.ReportError(err)
}

// ResolveNow implements [resolver.Resolver]. gRPC calls it when a connection has failed.
func (p *poller) ResolveNow(resolver.ResolveNowOptions) { wait.Wake(p.needed) }

// Close implements [resolver.Resolver].
func (p *poller) Close() {
	p.stop()
	p.running.Wait()
}
