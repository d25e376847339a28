package sites

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

const (
	// keepTime is the time for which a publish is kept for a hand-over. Histories know its key
	// for longer, so they never add it twice.
	keepTime = 2 * meetTime
	// maxKept is the maximum size of these publishes in all groups, in bytes.
	maxKept = 64 << 20
)

// group has the latest publishes of other sites to one group of topics.
type group struct {
	bytes     *atomic.Int64 // of all groups
	refused   atomic.Bool   // a gap waits for the next tick
	ordering  sync.Mutex    // held while publishes are passed to the router
	positions positions     // guarded by ordering

	mu   sync.Mutex // guards the fields below; the router may hold its locks
	kept map[string][]kept
	gap  time.Time // of the latest publish that is missing in kept
}

type kept struct {
	publish *meshv1.Publish
	at      time.Time
}

func size(p *meshv1.Publish) int64 {
	b := p.GetBroadcast()
	return int64(512 + len(b.GetTopic()) + len(b.GetEvent()) + len(b.GetPayload()))
}

func (g *group) keep(p *meshv1.Publish, now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()

	if g.bytes.Load()+size(p) > maxKept {
		g.gap = now
		return
	}

	if g.kept == nil {
		g.kept = map[string][]kept{}
	}
	topic := p.GetBroadcast().GetTopic()
	g.kept[topic] = append(g.kept[topic], kept{p, now})
	g.bytes.Add(size(p))
}

func (g *group) interrupt(now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.gap = now
}

// recent returns the publishes of a topic, and whether none is missing.
func (g *group) recent(topic string, now time.Time) (list []*meshv1.Publish, complete bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, k := range g.kept[topic] {
		list = append(list, k.publish)
	}
	return list, now.Sub(g.gap) > keepTime
}

// take removes and returns the publishes of a topic.
func (g *group) take(topic string) (list []*meshv1.Publish) {
	g.mu.Lock()
	defer g.mu.Unlock()

	for _, k := range g.kept[topic] {
		list = append(list, k.publish)
		g.bytes.Add(-size(k.publish))
	}
	delete(g.kept, topic)
	return list
}

func (g *group) topics() []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Collect(maps.Keys(g.kept))
}

func (g *group) expire(now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()

	for topic, list := range g.kept {
		for len(list) > 0 && now.Sub(list[0].at) > keepTime {
			g.bytes.Add(-size(list[0].publish))
			list[0] = kept{}
			list = list[1:]
		}

		g.kept[topic] = list
		if len(list) == 0 {
			delete(g.kept, topic)
		}
	}
}
