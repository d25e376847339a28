package edge

import (
	"context"

	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/lifecycle"
)

// serve runs the client connections. It is the first component that stops, and within it
// the drain is the first. So all connections are closed, and their calls are complete,
// before anything else stops.
func (e *Edge) serve(ctx context.Context) error {
	components := []lifecycle.Component{e.clients.sockets} // stops last, because it serves the requests of the other transports, too
	for s := range e.clients.httpServers {
		components = append(components, s)
	}
	untilRestart := lifecycle.Func(func(ctx context.Context) error {
		wait.For(ctx, e.clients.restart)
		return nil
	})
	err := lifecycle.Run(ctx, append(components, e.drain, untilRestart)...)

	unfinished := e.drain.AwaitWork()
	if unfinished > 0 {
		e.deps.Telemetry.Log.Warn("stopping before all pushes and calls of handlers are complete; raise drain-calls",
			"sessions", len(e.finishing()), "calls", e.callout.Pending())
	}

	close(e.clients.served)
	if e.clients.restarting.Load() {
		<-ctx.Done() // the later steps of the stop need the rest of the edge
	}
	return err
}

// disconnectAll is [solo.Process.Disconnect].
func (e *Edge) disconnectAll() {
	e.finishDeliveries()
	e.clients.restarting.Store(true)
	close(e.clients.restart)
	<-e.clients.served
}

// finishDeliveries waits for the backlogs of large topics, whose messages the router has already acknowledged.
func (e *Edge) finishDeliveries() {
	limits := e.current().draining
	ctx, cancel := context.WithTimeout(context.Background(), max(limits.Deadline, limits.Spread)) //nolint:forbidigo // the stop has begun
	defer cancel()

	delivered := e.hub.AwaitDeliveries(ctx, func(string) bool { return true })
	if !delivered {
		e.deps.Telemetry.Log.Warn("disconnecting clients before they have all broadcasts; raise drain-deadline")
	}
}

// work returns the number of closed sessions and of calls of handlers that are not complete.
// The sessions come first, because their last step is a call.
func (e *Edge) work() int {
	sessions := len(e.finishing())
	return sessions + e.callout.Pending()
}

func (e *Edge) isDraining() bool {
	draining, _ := e.drain.Draining()
	return draining
}
