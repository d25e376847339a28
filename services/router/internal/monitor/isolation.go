package monitor

import (
	"context"
	"time"

	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/internal/wait"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

// isolationInterval is the time between two checks whether this router is cut off.
const isolationInterval = time.Second

// LogIsolation logs when this router begins and ends to refuse publishes, until ctx ends.
func (m *Monitor) LogIsolation(ctx context.Context) error {
	log := m.Log
	isolated := false
	for wait.Sleep(ctx, isolationInterval) {
		if m.Exchange.Isolated() == isolated {
			continue
		}

		isolated = !isolated
		if isolated {
			log.WarnContext(ctx, "router lost all edges and at least half of the routers, refusing publishes until one connects")
		} else {
			log.InfoContext(ctx, "router is connected again, accepting publishes")
		}
	}
	return nil
}

// IsolationFindings describes the same for skein doctor.
func (m *Monitor) IsolationFindings() []*adminv1.Finding {
	if !m.Exchange.Isolated() {
		return nil
	}
	return checks.RouterCutOff.Findings(checks.Details{
		Subject: m.Membership.Self().ID, Text: "the router has lost all edges and at least half of the routers",
		Meaning: "It refuses publishes and reads of histories, because the fleet may continue without it.",
		Advice:  "Repair its network. If the other processes have ended, start an edge or another router.",
	})
}
