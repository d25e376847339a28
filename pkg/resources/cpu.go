package resources

import (
	"io/fs"
	"math"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
)

// CPUs returns how many CPU cores this process may use: GOMAXPROCS, or the limit of the
// cgroup if it is lower. The Go runtime derives GOMAXPROCS from this limit, but rounds it
// up to an integer of at least 2.
func CPUs() float64 { return min(float64(runtime.GOMAXPROCS(0)), cgroupCPUs(os.DirFS("/"))) }

// cgroupCPUs returns the minimum limit of the cgroups of this process and of their
// parents, or infinity.
func cgroupCPUs(root fs.FS) float64 {
	lowest := math.Inf(1)
	limit := func(quota, period string) { // the CPU time that the group may use in each period
		used, err1 := strconv.ParseUint(quota, 10, 63) // fails for "max" and -1, which mean no limit
		of, err2 := strconv.ParseUint(period, 10, 63)
		if err1 == nil && err2 == nil && used > 0 && of > 0 {
			lowest = min(lowest, float64(used)/float64(of))
		}
	}
	for text := range files(root, "cpu.max", "") {
		quota, period, _ := strings.Cut(text, " ") // such as "150000 100000"
		limit(quota, period)
	}
	quotas, periods := slices.Collect(files(root, "", "cpu.cfs_quota_us")), slices.Collect(files(root, "", "cpu.cfs_period_us"))
	for i := range min(len(quotas), len(periods)) {
		limit(quotas[i], periods[i])
	}
	return lowest
}
