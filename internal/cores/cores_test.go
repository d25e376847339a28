package cores

import (
	"context"
	"runtime"
	"testing"
	"time"
)

func TestSecondCoreComesQuicklyAndGoesSlowly(t *testing.T) {
	for want, usages := range map[string][]float64{
		"111":      {0, 0.3, 0.8},
		"1222221":  {0.1, 1, 0.1, 0.1, 0.1, 0.1, 0.1},
		"2222222":  {1, 0.7, 0.7, 0.7, 0.7, 0.7, 0.7},
		"22222222": {1, 0, 0, 0, 1.9, 0, 0, 0},
	} {
		got, calms := "", calmIntervals
		for _, usage := range usages {
			calms = count(calms, usage)
			got += map[bool]string{true: "1", false: "2"}[calms == calmIntervals]
		}
		if got != want {
			t.Errorf("%v: cores %s, want %s", usages, got, want)
		}
	}
}

func TestOnlyTwoCoresThatNobodyChoseAreReduced(t *testing.T) {
	if _, ok := cpuTime(); !ok {
		t.Skip("needs Linux")
	}
	defer runtime.SetDefaultGOMAXPROCS()
	for _, c := range []struct {
		variable    string
		cores, want int
	}{{"", 2, 1}, {"2", 2, 2}, {"", 4, 4}} {
		t.Setenv("GOMAXPROCS", c.variable)
		runtime.GOMAXPROCS(c.cores)
		ctx, cancel := context.WithTimeout(t.Context(), time.Nanosecond)
		w := &watcher{Context: ctx}
		Run(w)
		if cancel(); w.cores != c.want {
			t.Errorf("%+v: %d cores", c, w.cores)
		}
	}
}

// watcher records the cores with which Run begins to wait.
type watcher struct {
	context.Context

	cores int
}

func (w *watcher) Done() <-chan struct{} {
	if w.cores == 0 {
		w.cores = runtime.GOMAXPROCS(0)
	}
	return w.Context.Done()
}
