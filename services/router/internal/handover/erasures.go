package handover

import (
	"maps"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/pkg/channel"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// erasureTime is how long a router expects erased messages. They can wait in the queue of a source while its session
// has no stream, and they can arrive with a session that is moving.
const erasureTime = 2 * HoldTime

// erasures has the histories that were cleared lately. The zero value is ready for use.
type erasures struct {
	count atomic.Uint64 // since the start

	mu    sync.RWMutex // guards the fields below
	swept time.Time    // when the expired topics were last removed

	// byTopic has at least one erasure for each topic, the oldest first. Their heads have one epoch, and never decrease.
	byTopic map[string][]erasure
}

type erasure struct {
	number   uint64 // begins at 1
	head     channel.Position
	at       time.Time
	finished bool // its messages are marked in all backlogs
}

func (e erasure) expired() bool { return time.Since(e.at) >= erasureTime }

// includes reports whether the message with a cursor is among the erased ones.
func (e erasure) includes(cursor string) bool {
	at, _ := channel.ParsePosition(cursor)
	return at.Epoch == e.head.Epoch && at.Offset <= e.head.Offset
}

// add notes an erasure. The head of the result is the highest of the topic, because concurrent calls arrive in any
// order.
func (es *erasures) add(topic string, head channel.Position) erasure {
	es.mu.Lock()
	defer es.mu.Unlock()

	if es.byTopic == nil {
		es.byTopic = map[string][]erasure{}
	}
	if time.Since(es.swept) >= erasureTime {
		maps.DeleteFunc(es.byTopic, func(_ string, all []erasure) bool { return latestOf(all).expired() })
		es.swept = time.Now()
	}

	earlier := es.byTopic[topic]
	for len(earlier) > 0 && (earlier[0].expired() || earlier[0].head.Epoch != head.Epoch) {
		earlier = earlier[1:]
	}
	head.Offset = max(head.Offset, latestOf(earlier).head.Offset)

	e := erasure{number: es.count.Add(1), head: head, at: time.Now()}
	es.byTopic[topic] = append(earlier, e)
	return e
}

// finish notes that all backlogs have been searched for an erasure.
func (es *erasures) finish(topic string, searched erasure) {
	es.mu.Lock()
	defer es.mu.Unlock()

	for i, e := range slices.Backward(es.byTopic[topic]) {
		if e.number == searched.number {
			es.byTopic[topic][i].finished = true
			return
		}
	}
}

// total returns the number of the latest erasure. es may be nil.
func (es *erasures) total() uint64 {
	if es == nil {
		return 0
	}
	return es.count.Load()
}

// find returns the erasure that has removed a message, and the latest one of its topic. Both es and m may be nil.
func (es *erasures) find(m *routerv1.Message) (first, latest erasure, found bool) {
	if es.total() == 0 {
		return erasure{}, erasure{}, false
	}

	es.mu.RLock()
	defer es.mu.RUnlock()

	all := es.byTopic[m.GetTopic()]
	latest = latestOf(all)
	if len(all) == 0 || latest.expired() || !latest.includes(m.GetCursor()) {
		return erasure{}, erasure{}, false
	}

	at, _ := channel.ParsePosition(m.GetCursor())
	i := sort.Search(len(all), func(i int) bool { return all[i].head.Offset >= at.Offset })
	return all[i], latest, true
}

// latestOf returns the last erasure of a list, or the zero value.
func latestOf(all []erasure) erasure {
	if len(all) == 0 {
		return erasure{}
	}
	return all[len(all)-1]
}
