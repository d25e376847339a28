package edge

import (
	"errors"
	"fmt"
	"runtime/metrics"
	"sync"
	"time"

	"github.com/skein-mesh/skein/internal/descriptors"
)

// overload decides whether the edge accepts more clients. Existing connections are kept,
// and the process stays healthy, because only new clients should connect to other edges.
// Load balancers learn this from /readyz and the agent-check, clients from status 503.
type overload struct {
	// Static after construction.
	connections func() (now, limit int)
	limit       uint64        // memory limit in bytes; 0 if unknown
	used        func() uint64 // memory in use in bytes, without garbage

	// mu guards the fields below.
	mu       sync.Mutex
	measured time.Time // time of the last memory measurement
	short    bool      // memory is short
	reason   error     // reason for load balancers; nil if the edge accepts clients
	since    time.Time // time when the edge became full or accepted clients again
}

func (e *Edge) newOverload() *overload {
	return &overload{
		connections: e.clients.connections,
		limit:       e.deps.Memory,
		used: func() uint64 {
			_, used, _ := e.deps.Usage() // the reporter logs the error
			return withoutGarbage(used)
		},
	}
}

// Reasons why an edge accepts no clients.
var (
	errNoConnections = errors.New("full: all connections are in use")
	errNoMemory      = errors.New("full: memory usage is near the limit")
)

// Limits for the memory usage in percent. Between both, the state does not change. They
// are below the 80 % of [proc.LimitHeap], because the garbage collector needs more
// and more CPU time near its limit.
const (
	memoryHigh = 70
	memoryLow  = 65
)

// measureInterval is the time between two measurements.
const measureInterval = time.Second

// hasRoom reports whether the edge accepts a new session now.
func (o *overload) hasRoom() bool {
	now, limit := o.connections()
	return now <= limit && !o.noMemory()
}

// noMemory reports whether the memory usage is near the limit.
func (o *overload) noMemory() bool {
	if o.limit == 0 {
		return false
	}

	o.mu.Lock()
	defer o.mu.Unlock()
	if now := time.Now(); now.Sub(o.measured) >= measureInterval {
		bound := uint64(memoryHigh)
		if o.short {
			bound = memoryLow
		}
		o.measured = now
		o.short = o.used() > o.limit/100*bound
	}
	return o.short
}

// status returns the reason why the edge accepts no clients, or nil, and the time of the
// last change. After all connections were in use, 2 % must be free again. Otherwise, the
// state would change with every client that leaves.
func (o *overload) status() (since time.Time, reason error) {
	open, limit := o.connections()
	noMemory := o.noMemory()

	o.mu.Lock()
	defer o.mu.Unlock()
	enough := limit
	if errors.Is(o.reason, errNoConnections) {
		enough -= limit / 50
	}
	var next error
	switch {
	case open >= enough:
		next = fmt.Errorf("%w: %d of %d", errNoConnections, open, limit)
	case noMemory:
		next = errNoMemory
	}

	changed := (next == nil) != (o.reason == nil)
	if changed {
		o.since = time.Now()
	}
	o.reason = next
	return o.since, next
}

// withoutGarbage subtracts the memory that the garbage collector can free from the memory
// of this process.
func withoutGarbage(used uint64) uint64 {
	samples := []metrics.Sample{
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
		{Name: "/gc/heap/live:bytes"},
	}
	metrics.Read(samples)

	objects, unused, live := samples[0].Value.Uint64(), samples[1].Value.Uint64(), samples[2].Value.Uint64()
	free := objects + unused
	free -= min(free, live)
	return used - min(used, free)
}

// budget returns the maximum number of client connections.
func (e *Edge) budget() descriptors.Budget {
	b := descriptors.Unlimited()
	if e.deps.Budget != nil {
		b = e.deps.Budget()
	}
	if limit := e.current().MaxConnections; limit > 0 {
		b.Connections = min(b.Connections, limit)
	}
	return b
}
