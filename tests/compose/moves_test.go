//go:build e2e

package compose

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"
)

// readmeClients is the number of clients that the README opens.
const readmeClients = 300

// openClients starts the clients of the README, and waits until they have joined.
func (m *machine) openClients(t *testing.T) {
	t.Helper()
	m.run(t, commandsOfReadme(t)[1])
	m.until(t, "docker logs skein-clients 2>&1 | grep 'All clients have joined'")
}

// closeClients ends the clients. They must have lost nothing, and moved at most 5% more often than the minimum.
func (m *machine) closeClients(t *testing.T, minimum int) {
	t.Helper()
	report := m.run(t, commandsOfReadme(t)[3])
	found := regexp.MustCompile(`(\d+) of \d+ clients reconnected(?:, (\d+) times)?`).FindStringSubmatch(report)
	if found == nil || !strings.Contains(report, tail(block(t, tourPage, "77 of 300"), 1)) {
		t.Fatalf("want a report without losses, got:\n%s", report)
	}

	t.Logf("the minimum is %d moves:\n%s", minimum, report)
	moves, _ := strconv.Atoi(cmp.Or(found[2], found[1])) // the pattern allows only digits
	if moves < minimum*9/10 || moves > minimum*105/100 {
		t.Errorf("got %d moves, want about %d", moves, minimum)
	}
}

// share is the state of one edge in the planner.
type share struct {
	Edge                string
	Connections, Target int
}

// awaitBalance waits until a number of edges share the clients evenly. The session must have the function skein.
func (m *machine) awaitBalance(t *testing.T, edges int) {
	t.Helper()
	eventually(t, 5*time.Minute, "the edges are balanced", func() error {
		var status struct{ Plan struct{ Edges []share } }
		out := m.run(t, "sleep 5; skein rebalance status --output json 2>/dev/null")
		if err := json.Unmarshal([]byte(out), &status); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}

		filled := 0
		for _, e := range status.Plan.Edges {
			if e.Connections >= readmeClients/edges*92/100 {
				filled++
			}
		}
		if filled != edges {
			return fmt.Errorf("got %+v, want %d even edges", status.Plan.Edges, edges)
		}
		return nil
	})
}
