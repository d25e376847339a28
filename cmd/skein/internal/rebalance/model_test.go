package rebalance

import (
	"flag"
	"math/rand/v2"
	"testing"
)

var (
	modelFleets  = flag.Int("model.fleets", 400, "number of healthy fleets in TestModel; each fault gets a tenth")
	modelSeed    = flag.Uint64("model.seed", 1, "seed of these fleets")
	modelClients = flag.Uint64("model.clients", 20, "size of their canaries")
	modelOldBlue = flag.Bool("model.old-blue", false, "blue reports only what 0.15.0 does")
)

// TestModel measures how often a canary fails in random fleets. Their mixture is invented, so the shares compare rules,
// and predict nothing.
func TestModel(t *testing.T) {
	for _, c := range []struct {
		fault       fault
		least, most float64 // in percent
	}{
		{healthy, 0, 1},
		{garbledReplies, 70, 100}, {lostUser, 70, 100}, {cutSockets, 70, 100}, {deniedPushes, 70, 100},
		{refusedOnce, 70, 100}, {halfRejected, 50, 100}, {halfClosed, 50, 100}, {noStreams, 70, 100},
	} {
		t.Run(string(c.fault), func(t *testing.T) {
			if percent := failingCanaries(t, c.fault); percent < c.least || percent > c.most {
				t.Errorf("want %v%% to %v%%", c.least, c.most)
			}
		})
	}
}

func failingCanaries(t *testing.T, mistake fault) (percent float64) {
	t.Helper()
	fleets := *modelFleets
	if mistake != healthy {
		fleets /= 10
	}

	var failed, seconds int
	for i := range fleets {
		random := rand.New(rand.NewPCG(*modelSeed, uint64(i)))
		m := model{
			audience: drawAudience(random), random: random, fault: mistake,
			clients: *modelClients, oldBlue: *modelOldBlue,
		}
		m.drawStreams()
		took, err := m.run()
		seconds += took
		if err != nil {
			failed++
		}
		if err != nil && mistake == healthy {
			t.Logf("false alarm for %+v: %.60q", m.audience, err)
		}
	}

	percent = 100 * float64(failed) / float64(fleets)
	t.Logf("%.2f%% of %d canaries fail, and one takes %d s", percent, fleets, seconds/fleets)
	return percent
}
