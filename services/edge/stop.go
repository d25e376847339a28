package edge

import (
	"context"

	"github.com/skein-mesh/skein/pkg/lifecycle"
)

// serve runs the client connections. It is the first component that stops, and within it
// the drain is the first. So all connections are closed, and their calls are complete,
// before anything else stops.
func (e *Edge) serve(ctx context.Context) error {
	components := []lifecycle.Component{e.sockets} // stops last, because it serves the requests of the other transports, too
	for s := range e.httpServers {
		components = append(components, s)
	}
	err := lifecycle.Run(ctx, append(components, e.drain)...)
	if e.drain.AwaitWork() > 0 {
		e.abandon()
	}
	return err
}

// work returns the number of calls of handlers in progress.
func (e *Edge) work() int { return e.callout.Pending() }

// abandon gives up the work that a stopping edge has no more time for.
func (e *Edge) abandon() {
	e.deps.Telemetry.Log.Warn("stopping before all calls of handlers are complete; raise drain-calls", "calls", e.callout.Pending())
}
