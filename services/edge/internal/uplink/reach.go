package uplink

import (
	"slices"
	"time"
)

// reach tracks which owners the edge can reach, and whether that is enough to serve clients. An owner is down from
// the first tick that finds it without a stream, and unreachable after [OwnerTimeout]. The first tick that finds it
// with a stream, or no longer in the view, ends its outage.
type reach struct {
	clock *clock
	fleet *fleet

	ready       bool               // see [Uplink.Ready]
	down        map[string]*outage // owners without a stream, by router id; "" if there is no owner at all
	unreachable []string           // ids of the routers in down for at least OwnerTimeout; sorted, immutable
	changed     time.Time          // time of the last change of unreachable
}

// outage is the time in which an owner has no stream.
type outage struct {
	since  time.Time
	failed time.Time // when its topics last failed; equal to since before the first time
}

// watchOwners fails the topics of owners that are unreachable for at least [OwnerTimeout]. It
// repeats this while they are unreachable, because clients may have joined since.
//
// The edge stays ready while it can reach at least one owner. If one router is
// unreachable, this is often the case for all edges, and without a ready edge no client
// could connect.
func (r *reach) watchOwners(fx *effects) {
	owners := r.fleet.adopted.ring.Members()
	down := map[string]*outage{}
	lost := map[string]bool{}
	var unreachable []string
	noteDown := func(id string) {
		o := r.down[id]
		if o == nil {
			o = &outage{since: r.clock.now, failed: r.clock.now}
		}
		down[id] = o

		if r.clock.now.Sub(o.failed) >= r.fleet.ownerWaitLimit(id, OwnerTimeout, r.clock.timeout) {
			o.failed = r.clock.now
			lost[id] = true
		}
		if r.clock.now.Sub(o.since) >= OwnerTimeout {
			unreachable = append(unreachable, id)
		}
	}

	for _, m := range owners {
		if r.fleet.streams[m.ID] == nil {
			noteDown(m.ID)
		}
	}
	if len(owners) == 0 {
		noteDown("")
	}
	r.down = down

	noOwnerReachable := len(unreachable) >= max(len(owners), 1)
	if noOwnerReachable {
		r.ready = false
	}

	if len(owners) == 0 {
		unreachable = nil // there is no router to report
	}
	slices.Sort(unreachable)
	if !slices.Equal(unreachable, r.unreachable) {
		r.unreachable = unreachable
		r.changed = r.clock.wall
	}

	if len(lost) > 0 {
		owner := r.fleet.adopted.ring.Owner
		fx.lost = func(topic string) bool { return lost[owner(topic)] }
	}
}

// watchReady makes the edge ready when all reachable owners have received its topics.
func (r *reach) watchReady() {
	if r.ready {
		return
	}

	serving := 0
	for _, m := range r.fleet.adopted.ring.Members() {
		stream := r.fleet.streams[m.ID]
		hasAllTopics := stream != nil && stream.announcedStep > 0 && stream.ackedStep >= stream.announcedStep
		switch {
		case hasAllTopics:
			serving++
		case stream != nil || !slices.Contains(r.unreachable, m.ID):
			// This owner may still receive its topics, so the edge waits for it.
			return
		}
	}

	r.ready = serving > 0
}
