// Package cores lets a process with two cores use only one of them while that is enough.
//
// If a core is idle, Go wakes a thread for it whenever one goroutine passes work to another. A
// message passes several goroutines, which all need only microseconds, so that thread finds nothing
// to do. A process with more cores keeps them all, because a sudden large broadcast would miss them.
package cores

import (
	"context"
	"os"
	"runtime"
	"time"
)

const (
	interval = 100 * time.Millisecond

	// One busy interval adds the second core. calmIntervals in a row remove it.
	busy, calm    = 0.85, 0.65 // of one core
	calmIntervals = 5
)

// Run adjusts GOMAXPROCS until ctx ends, unless the environment sets it. A process needs one call.
func Run(ctx context.Context) error {
	used, ok := cpuTime()
	if !ok || runtime.GOMAXPROCS(0) != 2 || os.Getenv("GOMAXPROCS") != "" {
		<-ctx.Done()
		return nil
	}
	tick := time.NewTicker(interval)
	defer tick.Stop()
	defer runtime.SetDefaultGOMAXPROCS()
	calms := calmIntervals
	for at := time.Now(); ; {
		switch now := runtime.GOMAXPROCS(0); {
		case now == 2 && calms == calmIntervals:
			runtime.GOMAXPROCS(1)
		case now == 1 && calms == 0:
			runtime.SetDefaultGOMAXPROCS() // the limit of the container may have changed
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		total, _ := cpuTime()
		calms = count(calms, (total-used).Seconds()/time.Since(at).Seconds())
		used, at = total, time.Now()
	}
}

// count returns the number of calm intervals after one with this usage.
func count(calms int, usage float64) int {
	if usage >= busy || usage >= calm && calms < calmIntervals {
		return 0
	}
	return min(calms+1, calmIntervals)
}
