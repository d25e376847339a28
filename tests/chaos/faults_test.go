//go:build e2e

package chaos

import (
	"math/rand/v2"
	"syscall"
	"testing"
	"time"
)

// outage is longer than the 3 s after which a fleet detects a failed process.
const outage = 4500 * time.Millisecond

// fault causes a fault and repairs it.
type fault struct {
	name string
	// loses is true if acknowledged messages may be lost: those that are inside a process
	// that is killed or hangs (docs/concepts.md).
	loses bool
	cause func(t *testing.T, f *fleet, random *rand.Rand)
}

// faults are the steps of all scenarios.
var faults = []fault{
	{"a router restarts", false, func(t *testing.T, f *fleet, random *rand.Rand) { pick(f.routers, random).Restart(t) }},
	{"an edge restarts", false, func(t *testing.T, f *fleet, random *rand.Rand) { pick(f.edges, random).Restart(t) }},
	{"a presence instance restarts", false, func(t *testing.T, f *fleet, random *rand.Rand) { pick(f.presence, random).Restart(t) }},
	{"a router is killed", true, func(t *testing.T, f *fleet, random *rand.Rand) { pick(f.routers, random).killed(t) }},
	{"an edge is killed", true, func(t *testing.T, f *fleet, random *rand.Rand) { pick(f.edges, random).killed(t) }},
	{"a presence instance is killed", false, func(t *testing.T, f *fleet, random *rand.Rand) { pick(f.presence, random).killed(t) }},
	{"a router hangs", true, func(t *testing.T, f *fleet, random *rand.Rand) { pick(f.routers, random).hangs(t) }},
	{"an edge hangs", true, func(t *testing.T, f *fleet, random *rand.Rand) { pick(f.edges, random).hangs(t) }},
	{"any process pauses", true, anyProcessPauses},
	{"a router loses its network for a moment", false, func(t *testing.T, f *fleet, random *rand.Rand) { pick(f.routers, random).cutOff(t) }},
	{"a presence instance loses its network for a moment", false, func(t *testing.T, f *fleet, random *rand.Rand) { pick(f.presence, random).cutOff(t) }},
	{"a stream is reset", false, resetStream},
	{"an edge cannot reach one router", false, func(t *testing.T, f *fleet, random *rand.Rand) {
		resume := pick(f.routers, random).proxy.hang(pick(f.edges, random).address)
		pass(t, outage)
		resume()
	}},
	{"an unreachable router joins", false, misconfiguredRouter},
	{"a second router has the same id", true, secondRouter},
	{"an edge is full", false, fullEdge},
	{"clients read slowly or not at all", false, slowClients},
	{"the clock of a process jumps", false, clockJumps},
}

func pick(members []*member, random *rand.Rand) *member { return members[random.IntN(len(members))] }

// killed kills the process and starts it again.
func (m *member) killed(t *testing.T) {
	t.Helper()
	m.Kill(t)
	m.Start(t)
}

// hangs pauses the process for a while.
func (m *member) hangs(t *testing.T) {
	t.Helper()
	m.signal(t, syscall.SIGSTOP)
	pass(t, outage)
	m.signal(t, syscall.SIGCONT)
}

// signal sends a signal that does not end the process.
func (m *member) signal(t *testing.T, signal syscall.Signal) {
	t.Helper()
	if err := m.Cmd.Process.Signal(signal); err != nil {
		t.Fatalf("signal %s: %v", m.name, err)
	}
}

// cutOff disconnects the host from the network for a while. Its connections stay open.
func (m *member) cutOff(t *testing.T) {
	t.Helper()
	m.unplug(t)
	pass(t, outage)
	m.plug(t)
}

// resetStream breaks the connection of one edge to one router.
func resetStream(t *testing.T, f *fleet, random *rand.Rand) {
	t.Helper()
	if pick(f.routers, random).proxy.reset(pick(f.edges, random).address) == 0 {
		t.Error("an edge has no connection to a router")
	}
}

// misconfiguredRouter joins a router that advertises an address where nothing
// listens.
func misconfiguredRouter(t *testing.T, f *fleet, _ *rand.Rand) {
	t.Helper()
	r := f.temporary(t, "misconfigured", "misconfigured", gateway+":9")
	pass(t, outage)
	r.Kill(t)
}

// secondRouter starts a second process with the id of a router.
func secondRouter(t *testing.T, f *fleet, random *rand.Rand) {
	t.Helper()
	first := pick(f.routers, random)
	second := f.temporary(t, "second", first.ID, "")
	pass(t, outage)
	second.Kill(t)
	select {
	case <-first.Exited: // one of the two processes has to exit
		first.Start(t)
	default:
	}
}

// clockJumps changes the wall clock of a process, and corrects it later.
func clockJumps(t *testing.T, f *fleet, random *rand.Rand) {
	t.Helper()
	m := pick(f.all(), random)
	ahead := time.Duration(1+random.IntN(48)) * time.Hour
	if random.IntN(2) == 0 {
		ahead = -ahead
	}
	t.Logf("the clock of %s is %s ahead", m.name, ahead)
	m.setClock(t, ahead)
	pass(t, 2*time.Second) // every interval of the services has passed
	m.setClock(t, 0)
}

// pass waits while the fault lasts.
func pass(t *testing.T, d time.Duration) {
	t.Helper()
	select {
	case <-time.After(d):
	case <-t.Context().Done():
	}
}
