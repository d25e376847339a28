package monitor

import (
	"context"
	"time"

	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/internal/wait"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	"github.com/skein-mesh/skein/services/router/internal/exchange"
)

// countLimits logs the full queues in s, and keeps them for doctor.
func (m *Monitor) countLimits(s exchange.Stats) {
	m.Steps.ReachedInTotal(steps.EdgeQueue, s.Drops[exchange.DropEdgeQueueFull])
	m.Steps.ReachedInTotal(steps.PeerQueue, s.Drops[exchange.DropPeerQueueFull])
	m.Steps.ReachedInTotal(steps.SubscriberQueue, s.Drops[exchange.DropSubscriberQueueFull])
	m.Steps.ReachedInTotal(steps.OwnerBuffer, s.Drops[exchange.DropBufferFull])
	m.Steps.ReachedInTotal(steps.Congestion, s.Congested)
}

// LimitFindings describes the limits that the router has reached lately.
func (m *Monitor) LimitFindings() []*adminv1.Finding {
	m.countLimits(m.Exchange.Stats())
	return m.Steps.LimitFindings()
}

// lossInterval is the time between two log messages about lost histories.
const lossInterval = 10 * time.Second

// LogLosses logs what the queues and the histories in memory have lost, for the last time when ctx ends.
func (m *Monitor) LogLosses(ctx context.Context) error {
	log := m.Log
	var logged exchange.Stats
	for running := true; running; {
		running = wait.Sleep(ctx, lossInterval)

		s := m.Exchange.Stats()
		if n := s.LostHistories - logged.LostHistories; n > 0 {
			log.WarnContext(ctx, "histories were discarded, their clients have to refetch their state", "histories", n)
		}
		if n := s.Evicted - logged.Evicted; n > 0 {
			log.WarnContext(ctx, "histories are full, removed messages early; raise history-memory or add routers",
				"messages", n, "bytes", s.HistoryBytes)
		}

		m.countLimits(s)
		logged = s
	}
	return nil
}
