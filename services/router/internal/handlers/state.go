package handlers

import (
	"maps"
	"math"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/skein-mesh/skein/internal/turns"
	gauges "github.com/skein-mesh/skein/pkg/metrics"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// States describes the configured handlers, sorted by target.
func (p *Proxy) States() (all []*fleetv1.HandlerState) {
	for _, target := range slices.Sorted(maps.Keys(p.routes().uses)) {
		all = append(all, p.backends.configured(target).state())
	}
	return all
}

// condition reports whether the backend is broken, and whether it refuses most calls because of its load.
func (b *backend) condition() (broken, busy bool) {
	fails, busy := b.health.failing()
	return fails && !busy || b.outage.ongoing(), busy
}

// state describes the load and the condition of a backend.
func (b *backend) state() *fleetv1.HandlerState {
	s, limits := b.queue.state()
	state := &fleetv1.HandlerState{
		Target:            b.target,
		Uses:              b.health.topics(),
		Condition:         fleetv1.HandlerCondition_HANDLER_CONDITION_OK,
		Capacity:          float64(limits.Calls),
		Ceiling:           clampUint32(limits.Calls),
		InFlight:          clampUint32(s.Open),
		Rate:              s.Rate,
		LatencyMs:         milliseconds(s.Latency),
		WaitingPushes:     clampUint32(s.Waiting[turns.Push]),
		WaitingJoins:      clampUint32(s.Waiting[turns.Join]),
		WaitingConnects:   clampUint32(s.Waiting[turns.Connect]),
		WaitingBackground: clampUint32(s.Waiting[turns.Background]),
		WaitingBytes:      uint64(max(s.Bytes, 0)),
		OldestWaitMs:      milliseconds(s.Oldest),
		Deferred:          clampUint32(s.Deferred),
		Refused:           s.Refused,
	}

	if broken, busy := b.condition(); broken {
		state.Condition = fleetv1.HandlerCondition_HANDLER_CONDITION_BROKEN
	} else if s.Saturated || busy {
		state.Condition = fleetv1.HandlerCondition_HANDLER_CONDITION_SATURATED
	}

	for _, t := range s.Busiest {
		state.BusiestTenants = append(state.BusiestTenants, &fleetv1.BusyTenant{
			Tenant: t.Tenant, User: t.User, CallsPerSecond: t.Rate, Waiting: clampUint32(t.Waiting),
		})
	}
	return state
}

func clampUint32(n int) uint32 { return uint32(min(max(int64(n), 0), math.MaxUint32)) }

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1000 }

// observe registers the metrics of the schedulers.
func (p *Proxy) observe(meter metric.Meter) error {
	all := gauges.New(meter)
	capacity := all.Gauge("skein.router.handler.capacity", "",
		"concurrent calls that handler_calls allows for a handler, by target")
	rate := all.Gauge("skein.router.handler.rate", "",
		"calls per second that this capacity allows, by target")
	waiting := all.Gauge("skein.router.handler.waiting", "",
		"calls in the queue of a handler, by target and class: push, join, connect or background")
	bytes := all.Gauge("skein.router.handler.waiting.bytes", "",
		"bytes of the calls in the queue of a handler, by target")
	wait := all.Seconds("skein.router.handler.wait",
		"longest time for which a client has been in the queue of a handler, by target")
	full := all.Gauge("skein.router.handler.saturated", "",
		"1 if a handler responds but has more calls than it can serve, by target")
	broken := all.Gauge("skein.router.handler.broken", "",
		"1 if a handler is unreachable or fails at least half of its calls, by target")
	tenants := all.Gauge("skein.router.handler.tenant.calls", "",
		"calls per second of the five busiest tenants of a handler, by target and tenant")

	return all.Observe(func(o metric.Observer) {
		for _, s := range p.States() {
			target := s.GetTarget()
			gauges.Int(o, capacity, int(s.GetCapacity()), "target", target)
			gauges.Int(o, rate, int(math.Round(s.GetRate())), "target", target)

			byClass := [turns.Classes]uint32{
				s.GetWaitingPushes(), s.GetWaitingJoins(), s.GetWaitingConnects(), s.GetWaitingBackground(),
			}
			for class, n := range byClass {
				gauges.Int(o, waiting, int64(n), "target", target, "class", turns.Class(class).String())
			}
			gauges.Int(o, bytes, s.GetWaitingBytes(), "target", target)
			o.ObserveFloat64(wait, s.GetOldestWaitMs()/1000, metric.WithAttributes(attribute.String("target", target)))

			gauges.Bool(o, full, s.GetCondition() == fleetv1.HandlerCondition_HANDLER_CONDITION_SATURATED, "target", target)
			gauges.Bool(o, broken, s.GetCondition() == fleetv1.HandlerCondition_HANDLER_CONDITION_BROKEN, "target", target)

			for _, t := range s.GetBusiestTenants() {
				if t.GetTenant() != "" { // users would be too many series
					gauges.Int(o, tenants, int(math.Ceil(t.GetCallsPerSecond())), "target", target, "tenant", t.GetTenant())
				}
			}
		}
	})
}
