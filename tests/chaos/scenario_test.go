//go:build e2e

package chaos

import (
	"flag"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
)

var (
	length = flag.Duration("length", 0, "time for which each test repeats its faults; 0 runs them once")
	rate   = flag.Int("rate", 500, "messages per second")
	seed   = flag.Uint64("seed", 0, "seed of an earlier run, to repeat its faults; 0 selects a random seed")
	only   = flag.String("fault", "", "run only the faults of TestFaults whose names contain this text")
)

// TestFaults causes all faults in random order. Even if messages may be lost, none may
// arrive twice, and all clients must reconnect.
func TestFaults(t *testing.T) {
	random := newRandom(t)
	for began, rounds := time.Now(), 0; rounds == 0 || time.Since(began) < *length; rounds++ {
		t.Run("without loss", func(t *testing.T) { allHappen(t, false, random) })
		t.Run("with loss", func(t *testing.T) { allHappen(t, true, random) })
	}
}

// allHappen causes all faults of one kind.
func allHappen(t *testing.T, loses bool, random *rand.Rand) {
	t.Helper()
	var selected []fault
	for _, i := range random.Perm(len(faults)) {
		if faults[i].loses == loses && strings.Contains(faults[i].name, *only) {
			selected = append(selected, faults[i])
		}
	}
	if len(selected) == 0 {
		return // -fault selects faults of the other kind
	}
	f := startFleet(t, process.OpenTopics)
	traffic := f.publish(t)
	for _, fault := range selected {
		f.happens(t, fault, random)
	}
	r := traffic.Finish(t)
	if !loses && r.Lost > 0 || r.Duplicated > 0 {
		t.Error(r.Summary)
	}
	for _, s := range r.Subscribers {
		if !s.Connected {
			t.Errorf("client %d has not reconnected", s.Client)
		}
	}
	f.recovers(t, 0)
}

// TestFaultsWithHistories causes all faults in random order. Clients that resume receive
// every message in order, or learn that they have to reload.
func TestFaultsWithHistories(t *testing.T) {
	random := newRandom(t)
	f := startFleet(t, withHistory(t)...)
	traffic := f.publish(t, "--resume")
	repeat(func() {
		for _, i := range random.Perm(len(faults)) {
			if strings.Contains(faults[i].name, *only) {
				f.happens(t, faults[i], random)
			}
		}
	})
	if r := traffic.Finish(t); r.Lost > 0 || r.Reordered > 0 || r.Gaps > 0 {
		t.Errorf("%s; %d reloads", r.Summary, r.Reloads)
	}
}

// happens causes a fault and waits until the fleet has recovered.
func (f *fleet) happens(t *testing.T, fault fault, random *rand.Rand) {
	t.Helper()
	t.Logf("%s %s", time.Now().Format("15:04:05.000"), fault.name)
	fault.cause(t, f, random)
	f.recovers(t, clients)
}

// newRandom returns a random generator, and logs its seed.
func newRandom(t *testing.T) *rand.Rand {
	t.Helper()
	s := *seed
	if s == 0 {
		s = rand.Uint64()
	}
	t.Logf("repeat these faults with -seed %d", s)
	return rand.New(rand.NewPCG(s, 0))
}
