package handlers

import (
	"maps"
	"slices"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// States describes the configured handlers, sorted by target.
func (p *Proxy) States() (all []*fleetv1.HandlerState) {
	for _, target := range slices.Sorted(maps.Keys(p.routes().uses)) {
		b, release := p.backends.hold(target)
		b.mu.Lock()
		state := &fleetv1.HandlerState{Target: b.target, Uses: b.health.topics(), Capacity: float64(b.limit()), InFlight: uint32(b.inFlight)}
		b.mu.Unlock()
		release()
		all = append(all, state)
	}
	return all
}
