package exchange

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	periodTime = time.Second
	keptTime   = 10 * time.Second
	sampleSize = 512 // of each period
)

// Traffic estimates which topics have the most deliveries. It keeps a random sample of the broadcasts of each period,
// so its memory is limited, and a broadcast costs only a random number. A sample of few broadcasts contains all of them.
// It may be used concurrently, and the zero value is ready.
type Traffic struct {
	broadcasts atomic.Int64 // of the current period

	mu      sync.Mutex // guards the fields below
	current period
	last    []period // complete periods, oldest first; their samples are immutable
}

type period struct {
	from, to   time.Time
	broadcasts int64
	sample     []sampled
}

// sampled is a broadcast with the number of edges that received it.
type sampled struct {
	topic string
	edges int
}

// add counts a broadcast. Each one has the same chance to be in the sample at the end.
func (s *Traffic) add(topic string, edges int) {
	i := rand.Int64N(s.broadcasts.Add(1)) //nolint:gosec // an estimate needs no secret numbers
	if i >= sampleSize {
		return
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if p := &s.current; len(p.sample) < sampleSize {
		p.sample = append(p.sample, sampled{topic, edges})
	} else {
		p.sample[i] = sampled{topic, edges}
	}
}

// advance begins the next period if the current one is over.
func (s *Traffic) advance(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.current.from) < periodTime {
		return
	}

	s.current.to = now
	s.current.broadcasts = s.broadcasts.Swap(0)
	s.last = slices.DeleteFunc(append(s.last, s.current), func(p period) bool { return now.Sub(p.from) > keptTime })
	s.current = period{from: now}
}

// Rate returns the broadcasts per second in the last complete period. It counts all of them, not only the sample.
func (s *Traffic) Rate() float64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.last) == 0 {
		return 0
	}
	p := s.last[len(s.last)-1]
	return float64(p.broadcasts) / p.to.Sub(p.from).Seconds()
}

// TopicTraffic is the estimated traffic of a topic, per second.
type TopicTraffic struct {
	Topic      string
	Messages   float64
	Deliveries float64 // to edges
}

// Busiest returns the n topics with the most deliveries in the complete periods of the last ten seconds.
func (s *Traffic) Busiest(n int) []TopicTraffic {
	s.mu.Lock()
	last := slices.Clone(s.last)
	s.mu.Unlock()
	if len(last) == 0 {
		return nil
	}

	seconds := last[len(last)-1].to.Sub(last[0].from).Seconds()
	byTopic := map[string]TopicTraffic{}
	for _, p := range last {
		for _, b := range p.sample {
			share := float64(p.broadcasts) / float64(len(p.sample)) / seconds
			t := byTopic[b.topic]
			byTopic[b.topic] = TopicTraffic{b.topic, t.Messages + share, t.Deliveries + share*float64(b.edges)}
		}
	}

	busiest := slices.SortedFunc(maps.Values(byTopic), func(a, b TopicTraffic) int {
		return cmp.Or(cmp.Compare(b.Deliveries, a.Deliveries), cmp.Compare(b.Messages, a.Messages), cmp.Compare(a.Topic, b.Topic))
	})
	return busiest[:min(n, len(busiest))]
}
