//go:build e2e

package handlers

import (
	"encoding/json"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

var seed = flag.Uint64("seed", 1, "seed for the pauses of clients, and for the moments at which servers close")

// A lost push ends the reuse of connections to its URL, and with it the races. So there are many URLs. A router
// checks the health of each one all the time, so they are divided into rounds with their own processes.
const (
	raceRounds  = 5
	raceTargets = 12
	racesOfEach = 20
	racesAtOnce = 4
)

// Each push makes the server close its connection a moment later, at about the time of the next push.
func TestPushesRaceWithClosingConnections(t *testing.T) {
	var mu sync.Mutex
	var all failures
	t.Cleanup(func() { all.compare(t, "all servers") }) // a few hundred races show only a large difference

	for _, s := range servers {
		if s.scheme != "grpc" && !s.closes {
			t.Run(s.name, func(t *testing.T) {
				t.Parallel()
				found := runRaces(t, s.start(t))
				found.compare(t, s.name)

				mu.Lock()
				defer mu.Unlock()
				for i := range all.pushes {
					all.pushes[i] += found.pushes[i]
					all.failed[i] += found.failed[i]
				}
			})
		}
	}
}

// failures has the numbers of the released side and of the current one.
type failures struct{ pushes, failed [2]float64 }

func (f failures) compare(t *testing.T, name string) {
	t.Logf("%s: %.0f of %.0f pushes failed in the release, and %.0f of %.0f now",
		name, f.failed[0], f.pushes[0], f.failed[1], f.pushes[1])

	// Chance decides each race, so two runs of one release differ too, but hardly by four standard errors.
	share := (f.failed[0] + f.failed[1]) / (f.pushes[0] + f.pushes[1])
	standardError := math.Sqrt(share * (1 - share) * (1/f.pushes[0] + 1/f.pushes[1]))
	if f.failed[1]/f.pushes[1] > f.failed[0]/f.pushes[0]+4*standardError {
		t.Errorf("%s: more pushes fail than in the release", name)
	}
}

// raceRound records for each side whether its pushes have succeeded, by their event.
func raceRound(t *testing.T, b *backend, round int, results *[2]sync.Map) [2]*side {
	var namespaces []string
	for n := range raceTargets {
		namespaces = append(namespaces, fmt.Sprint("race", n))
	}
	sides := untraced.start(t, b, namespaces)

	var running sync.WaitGroup
	turns := make(chan struct{}, racesAtOnce)
	for n, namespace := range namespaces {
		pair := []*client{sides[0].connect(t, namespace), sides[1].connect(t, namespace)}
		running.Go(func() {
			together(pair, func(_ int, c *client) { c.prepare(b) })
			turns <- struct{}{}
			together(pair, func(i int, c *client) { c.race(b, round*raceTargets+n, &results[i]) })
			<-turns
		})
	}
	running.Wait()

	for _, s := range sides {
		s.processes[0].Kill(t) // a stop would only add the calls for leaves
	}
	return sides
}

func runRaces(t *testing.T, b *backend) (found failures) {
	var results [2]sync.Map
	var sides [2]*side
	for round := range raceRounds {
		sides = raceRound(t, b, round, &results)
	}

	for i, s := range sides {
		found.pushes[i], found.failed[i] = checkArrivals(t, b.requests(t, s), &results[i])
	}
	return found
}

// together runs clients at the same time. Those of both sides then meet the same load of the machine.
func together(clients []*client, run func(int, *client)) {
	var running sync.WaitGroup
	for i, c := range clients {
		running.Go(func() { run(i, c) })
	}
	running.Wait()
}

// race pushes until the first failure.
func (c *client) race(b *backend, target int, results *sync.Map) {
	random := rand.New(rand.NewPCG(*seed, uint64(target)))
	for n := range racesOfEach {
		id := strconv.Itoa(10_000 + target*racesOfEach + n)
		s := respond(200, `{"reply":{"status":"ok","response":`+id+`}}`)
		if b.nginx == "" {
			s.CloseAfter = 0.001 + 0.004*random.Float64()
		} else {
			s.Headers["X-Accel-Redirect"] = "/closing?n=" + id
		}

		frame := c.call(c.topic, id, s)
		results.Store(id, succeeded(frame))
		if !succeeded(frame) {
			return
		}
		if !strings.Contains(frame, `"response":`+id) {
			c.t.Errorf("push %s got the response of another: %s", id, frame)
		}
		<-time.After(time.Duration(random.Int64N(int64(12 * time.Millisecond))))
	}
}

// checkArrivals demands that no push has arrived twice, and that each successful one has arrived.
func checkArrivals(t *testing.T, requests []request, results *sync.Map) (pushes, failed float64) {
	arrivals := map[any]int{}
	for _, r := range requests {
		var push struct{ Event string }
		must(t, json.Unmarshal([]byte(r.Body), &push))
		arrivals[push.Event]++
	}

	for id, result := range results.Range {
		ok := result.(bool)
		if arrivals[id] > 1 || ok && arrivals[id] == 0 {
			t.Errorf("push %s has arrived %d times", id, arrivals[id])
		}
		pushes++
		if !ok {
			failed++
		}
	}
	return pushes, failed
}
