package uplink

import (
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// world is a core with routers that start, stop and report different views, and with a
// hub that adds and removes topics. It checks the invariants after each step.
type world struct {
	*bench
	rt      *rapid.T
	streams map[string]*stream
	seen    map[*stream]int // number of publishes that were checked, by stream
	next    int
	asked   map[string]time.Time // start of each waiting join, by topic
	joined  map[string]bool      // confirmed and not removed
	out     map[int]*trip        // publishes by number
	last    map[string]int       // number of the last sent publish, by topic
}

// trip is one publish.
type trip struct {
	topic   string
	began   time.Time
	carried *stream // stream that sent it; nil before
	message *meshv1.Publish
	answers int
}

var routers = []string{"a", "b", "c"}

func newWorld(rt *rapid.T) *world {
	return &world{
		bench: newBench(rt), rt: rt, streams: map[string]*stream{}, seen: map[*stream]int{},
		asked: map[string]time.Time{}, joined: map[string]bool{}, out: map[int]*trip{}, last: map[string]int{},
	}
}

func (w *world) topic() string { return fmt.Sprint("t", rapid.IntRange(0, 5).Draw(w.rt, "topic")) }

func (w *world) view() *meshv1.View {
	return viewOf(rapid.SampledFrom([][]string{{}, {"a"}, {"a", "b"}, {"b", "c"}, {"a", "b", "c"}}).Draw(w.rt, "view")...)
}

func (w *world) stream() *stream {
	return w.streams[rapid.SampledFrom(routers).Draw(w.rt, "router")]
}

func (w *world) publish() {
	n := w.next
	w.next++
	trip := &trip{topic: w.topic(), began: w.now}
	w.out[n] = trip
	done := func(error) {
		trip.answers++
		if trip.answers > 1 {
			w.rt.Fatalf("publish %d was answered twice", n)
		}
	}
	b := channel.Broadcast{Topic: trip.topic, Event: "e", Payload: fmt.Append(nil, n)}
	if err := w.core.publish(b, done); err != nil {
		done(err)
	}
}

// checkSent checks the publishes that the streams have sent since the last call.
func (w *world) checkSent() {
	for _, s := range w.streams {
		for ; w.seen[s] < len(s.carried); w.seen[s]++ {
			m := s.carried[w.seen[s]]
			var n int
			if _, err := fmt.Sscan(string(m.GetBroadcast().GetPayload()), &n); err != nil {
				w.rt.Fatal(err)
			}
			w.carried(n, s, m)
		}
	}
}

func (w *world) carried(n int, s *stream, m *meshv1.Publish) {
	trip := w.out[n]
	if trip.carried != nil {
		w.rt.Fatalf("publish %d was sent twice", n)
	}
	trip.carried, trip.message = s, m
	if last, ok := w.last[trip.topic]; ok && last > n {
		w.rt.Fatalf("publish %d of %s was sent after %d", n, trip.topic, last)
	}
	w.last[trip.topic] = n
	for o, other := range w.out {
		if o < n && other.topic == trip.topic && other.answers == 0 && other.carried != nil && other.carried != s {
			w.rt.Fatalf("publish %d of %s was sent while %d is in flight to another router", n, trip.topic, o)
		}
	}
}

// check checks the invariants.
func (w *world) check() {
	w.checkSent()
	for n, trip := range w.out {
		if trip.answers == 0 && w.now.Sub(trip.began) > OwnerTimeout+TickInterval {
			w.rt.Fatalf("publish %d waits since %s", n, w.now.Sub(trip.began))
		}
	}
	for topic, err := range w.confirmed {
		if _, ok := w.asked[topic]; !ok {
			w.rt.Fatalf("%s was confirmed without a waiting join", topic)
		}
		delete(w.asked, topic)
		w.joined[topic] = err == nil
		if err != nil {
			w.core.interests.unsubscribe(topic) // like the hub
		}
	}
	clear(w.confirmed)
	for topic, since := range w.asked {
		if w.now.Sub(since) > OwnerTimeout+TickInterval {
			w.rt.Fatalf("a join of %s waits since %s", topic, w.now.Sub(since))
		}
	}
}

// settle completes all pending work and checks that the interests are correct.
func (w *world) settle() {
	v := viewOf(routers...)
	for _, id := range routers {
		if w.streams[id] == nil {
			w.streams[id] = w.attach(id, v)
		} else {
			w.streams[id].report(v)
		}
	}
	for range 3 {
		for _, s := range w.streams {
			s.carryAll()
			s.ackInterest(v.GetHash())
			w.checkSent()
			for _, m := range s.carried {
				s.ack(m, meshv1.PublishError_PUBLISH_ERROR_UNSPECIFIED)
			}
		}
		w.check()
	}
	if len(w.asked) > 0 || !w.core.reach.ready || len(w.core.publisher.flows) > 0 || w.core.publisher.buffered != 0 || w.core.publisher.bufferedBytes != 0 {
		w.rt.Fatalf("after all work: %d waiting joins, ready %v, %d flows, %d buffered publishes", len(w.asked), w.core.reach.ready, len(w.core.publisher.flows), w.core.publisher.buffered)
	}
	for topic := range w.core.interests.topics.all() {
		for id, s := range w.streams {
			if s.interests[topic] != (w.core.fleet.adopted.ring.Owner(topic) == id) {
				w.rt.Fatalf("interest in %s at %s: %v", topic, id, s.interests[topic])
			}
		}
	}
	for n, trip := range w.out {
		if trip.answers != 1 {
			w.rt.Fatalf("publish %d has %d answers", n, trip.answers)
		}
	}
}

// TestNoPublishIsLostTwiceOrLate simulates random events of an edge.
func TestNoPublishIsLostTwiceOrLate(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		w := newWorld(rt)
		rt.Repeat(map[string]func(*rapid.T){
			"": func(*rapid.T) { w.check() },
			"attach": func(rt *rapid.T) {
				if id := rapid.SampledFrom(routers).Draw(rt, "router"); w.streams[id] == nil {
					w.streams[id] = w.attach(id, w.view())
				}
			},
			"end": func(*rapid.T) {
				if s := w.stream(); s != nil {
					w.checkSent()
					s.end()
					delete(w.streams, s.stream.id)
				}
			},
			"report": func(*rapid.T) {
				if s := w.stream(); s != nil {
					s.report(w.view())
				}
			},
			"publish": func(*rapid.T) { w.publish() },
			"carry": func(rt *rapid.T) {
				if s := w.stream(); s != nil {
					s.carry(rapid.IntRange(1, 4).Draw(rt, "items"))
				}
			},
			"ack": func(rt *rapid.T) {
				if s := w.stream(); s != nil && len(s.carried) > 0 {
					s.ack(rapid.SampledFrom(s.carried).Draw(rt, "publish"), meshv1.PublishError(rapid.IntRange(0, 2).Draw(rt, "error")))
				}
			},
			"taken": func(*rapid.T) {
				if s := w.stream(); s != nil {
					s.ackInterest(s.stream.view.hash)
				}
			},
			"want": func(*rapid.T) {
				topic := w.topic()
				if _, asked := w.asked[topic]; !asked && !w.joined[topic] {
					w.asked[topic] = w.now
					w.core.interests.subscribe(topic)
				}
			},
			"drop": func(*rapid.T) {
				if topic := w.topic(); w.joined[topic] {
					delete(w.joined, topic)
					w.core.interests.unsubscribe(topic)
				}
			},
			"pass": func(rt *rapid.T) {
				w.pass(time.Duration(rapid.IntRange(1, 20).Draw(rt, "ticks")) * TickInterval)
			},
		})
		w.settle()
	})
}
