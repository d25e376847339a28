package server

import (
	"context"
	"time"

	"github.com/skein-mesh/skein/internal/solo"
	"github.com/skein-mesh/skein/services/edge"
)

// How long a stop waits for a peer that does not respond.
const (
	servePatience = 500 * time.Millisecond // a round trip in a mobile network
	devPatience   = 200 * time.Millisecond // tests often leave a socket open that nobody reads
)

// process returns the times of a stop. The default of drain-wait is meant for an edge whose clients have another one.
func (p *plan) process() *solo.Process {
	switch {
	case !p.production:
		return &solo.Process{Patience: devPatience, CloseWait: devPatience}
	case p.edge.Wait == edge.Default().Wait:
		return &solo.Process{Patience: servePatience, CloseWait: servePatience}
	}
	return &solo.Process{Patience: servePatience, CloseWait: max(p.edge.Wait, devPatience)}
}

// stopInOrder waits until ctx ends, and then takes the steps of docs/one-server.md#if-a-restart-takes-longer. All services
// run until it returns, and the router then closes the API.
func (s *server) stopInOrder(ctx context.Context) error {
	stopping := context.WithoutCancel(ctx)
	err := s.readOutbox(ctx)     // 1. Later rows wait for the next process.
	s.solo.AwaitCalls()          // 1. Pending pushes and joins finish, while all clients are served.
	s.solo.LimitAPI(stopping)    // 2. From here on, a publish needs a running handler, or a history in Redis.
	s.solo.Disconnect()          // 3. All connections close, and handlers receive the leave calls.
	s.solo.FlushEvents(stopping) // 4. The backend receives the pending events.
	return err
}
