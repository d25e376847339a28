package proc

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

const (
	interval = time.Second
	minBurst = 4 << 20 // bytes; less garbage is not worth a collection

	// A process is quiet if it needs more than this number of intervals to allocate a burst.
	quietIntervals = 60
	idleBytes      = 256 << 10 // for gossip and heartbeats in an interval

	// A heap of less than smallHeap bytes gets more room if it needs a collection in each interval,
	// and keeps less than one in keptShare allocated bytes. A wave of connects keeps one in eight.
	keptShare           = 24
	smallHeap           = 32 << 20
	usualRoom, moreRoom = 100, 400 // values of GOGC
)

// ReclaimMemory returns the garbage of a burst of work to the operating system, until ctx ends.
// A process needs one call.
//
// Go lets the heap grow to twice the live data, and keeps that memory for later
// allocations. After a wave of connects, half of the memory of a quiet process is unused.
// A busy process needs this room, so it is left alone. One with little live data gets more, because
// it would collect garbage many times per second.
func ReclaimMemory(ctx context.Context) error {
	tick := time.NewTicker(interval)
	defer tick.Stop()

	samples := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"}}
	debug.FreeOSMemory() // the garbage of the start
	metrics.Read(samples)
	b := burst{total: samples[0].Value.Uint64()}

	for room := usualRoom; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}

		liveBefore := samples[1].Value.Uint64()
		metrics.Read(samples)
		total, live := samples[0].Value.Uint64(), samples[1].Value.Uint64()
		if next := roomFor(total-b.total, liveBefore, live); next != room && os.Getenv("GOGC") == "" {
			room = next
			debug.SetGCPercent(room)
		}

		ended := b.ended(total, live)
		if ended {
			runtime.GC() // a sync.Pool keeps its buffers for one collection
			debug.FreeOSMemory()
		}
	}
}

// roomFor returns the GOGC after an interval. A heap that grows gets no more room, because its new
// data would be scattered over pages that can then not be returned.
func roomFor(allocated, liveBefore, live uint64) int {
	if allocated > live && live < min(smallHeap, liveBefore+allocated/keptShare) {
		return moreRoom
	}
	return usualRoom
}

// burst counts the allocations of busy intervals.
type burst struct {
	total uint64 // bytes that the process had allocated at the last call
	bytes uint64
	live  uint64 // at the end of the last burst
	pause int    // intervals until the next burst may end
}

// ended reports whether the last interval was quiet, and follows a burst that allocated at
// least the size of the live data. It does so at most once in quietIntervals, so that
// periodic work keeps its memory, unless the live data has grown by half.
func (b *burst) ended(total, live uint64) bool {
	recent := total - b.total
	enough := max(live, minBurst)
	b.total = total
	b.pause = max(b.pause-1, 0)
	if recent > max(enough/quietIntervals, idleBytes) {
		b.bytes += recent
		return false
	}

	tooSoon := b.pause > 0 && live < b.live*3/2
	if b.bytes < enough || tooSoon {
		return false
	}

	b.bytes, b.live, b.pause = 0, live, quietIntervals
	return true
}
