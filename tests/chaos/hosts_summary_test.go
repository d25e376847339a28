//go:build e2e

package chaos

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

// planResult is the outcome of one plan.
type planResult struct {
	plan    hostPlan
	verdict *verdict // nil if the plan has ended before the pages were judged
	passed  bool
}

// summarize describes the results with one store. It returns "" if there are none.
func summarize(store string, results []planResult) string {
	var (
		count, reloads, channels int
		backends, pages          []time.Duration
		failed                   []string
		losses                   = map[string][]string{} // names of plans, by situation
	)
	for _, r := range results {
		if r.plan.Store != store {
			continue
		}
		count++
		if !r.passed {
			failed = append(failed, r.plan.Name)
		}
		v := r.verdict
		if v == nil {
			continue
		}
		if len(v.Silent) > 0 {
			situation := cmp.Or(r.plan.exception(), "not stated in the manual")
			losses[situation] = append(losses[situation], r.plan.Name)
		}
		reloads, channels = reloads+v.Reloads, channels+v.Channels
		backends, pages = append(backends, v.BackendWait), append(pages, v.PageWait)
	}
	if count == 0 {
		return ""
	}
	lines := []string{
		fmt.Sprintf("%s: %d plans, %d judged, %d failed %s", store, count, len(backends), len(failed), failed),
		fmt.Sprintf("plans with a silent loss: %d", len(slices.Concat(slices.Collect(maps.Values(losses))...))),
	}
	for _, situation := range slices.Sorted(maps.Keys(losses)) {
		lines = append(lines, fmt.Sprintf("  %s: %d %s", situation, len(losses[situation]), losses[situation]))
	}
	if len(backends) > 0 {
		lines = append(lines,
			fmt.Sprintf("reloads per channel: %.2f", float64(reloads)/float64(channels)),
			"longest wait of a backend in a plan: "+quantiles(backends),
			"longest wait of a page in a plan: "+quantiles(pages))
	}
	return strings.Join(lines, "\n")
}

func quantiles(waits []time.Duration) string {
	slices.Sort(waits)
	n := len(waits)
	return fmt.Sprintf("median %.1f s, 90%% %.1f s, maximum %.1f s",
		waits[n/2].Seconds(), waits[n*9/10].Seconds(), waits[n-1].Seconds())
}

func TestSummaryOfHosts(t *testing.T) {
	lossy := &verdict{Channels: 10, Reloads: 5, Silent: []string{"a message"}, BackendWait: time.Second}
	got := summarize(inMemory, []planResult{
		{hostPlan{Name: "a", Store: inMemory, Meanwhile: replacedEarly, End: staysAway}, lossy, true},
		{hostPlan{Name: "b", Store: inMemory}, lossy, false},
		{hostPlan{Name: "c", Store: inMemory}, nil, false},
		{hostPlan{Name: "d", Store: inRedis}, lossy, false},
	})
	for _, want := range []string{
		"3 plans, 2 judged, 2 failed [b c]", "silent loss: 2", "keeps running: 1 [a]", "in the manual: 1 [b]",
		"per channel: 0.50", "backend in a plan: median 1.0 s",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("the summary lacks %q:\n%s", want, got)
		}
	}
}
