package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	backend "github.com/skein-mesh/skein/client"
	"github.com/skein-mesh/skein/internal/wait"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/tests/cluster/internal/checker"
)

var erasedTopics = []string{"room:secret-1", "room:secret-2"}

// TestErasureUnderRollingRestarts clears some topics all the time, while subscriptions and histories are handed over.
// The subscribers lose no message of another topic, no later stream has an erased one, and each gap is reported,
// both by the confirmation and to its cursor.
func TestErasureUnderRollingRestarts(t *testing.T) {
	p := startPrograms(t)
	eachSeed(t, func(t *testing.T, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 43))
		s := size{seed: seed, edges: 1, routers: 2 + random.IntN(2), history: 1000}
		p.run(t, layout{s, pick(random, oneSite, withRedis)}, func(w *world) {
			ctx, stop := context.WithCancel(w.ctx)
			b := &backends{fleet: w.sites[0].fleet, ctx: ctx, acked: map[string][]int{}}
			defer b.running.Wait()
			defer b.publishing.Wait()
			defer stop()

			b.followErased("prompt", &w.checker, 0)
			b.followErased("late", &w.checker, time.Duration(random.IntN(3000))*time.Millisecond)
			b.followCursors("one cursor", &w.checker, time.Duration(random.IntN(1500))*time.Millisecond, erasedTopics[:1])
			b.followCursors("two cursors", &w.checker, time.Duration(random.IntN(1500))*time.Millisecond, erasedTopics)
			b.publish(60 * time.Millisecond)
			stopErasing := b.eraseConstantly(&w.checker, seed)

			for _, r := range slices.Clone(b.routers) {
				time.Sleep(time.Duration(random.IntN(1000)) * time.Millisecond) // virtual time
				b.replace(random, r)
			}
			stopErasing()
			b.verify()
		})
	})
}

// eraseConstantly publishes to each of erasedTopics, and clears it at once or a little later.
func (b *backends) eraseConstantly(c *checker.Checker, seed uint64) (stop func()) {
	ctx, stop := context.WithCancel(b.ctx)
	client := b.dial(b.seedName(), b.seedName())
	for i, topic := range erasedTopics {
		random := rand.New(rand.NewPCG(seed, uint64(44+i)))
		b.publishing.Go(func() {
			for wait.Sleep(ctx, time.Duration(random.IntN(100))*time.Millisecond) {
				n := c.Publish(checker.Message{Topic: topic})
				receipt, err := client.PublishMessage(b.ctx, backend.Message{Topic: topic, Event: strconv.Itoa(n)})
				if err == nil {
					c.Acknowledge(n, receipt.Cursor)
				}

				time.Sleep(pick(random, 0, 50*time.Millisecond)) // virtual time
				succeeded := c.Erase(topic, "")
				if _, err := client.ClearHistory(b.ctx, topic); err == nil {
					succeeded()
				}
			}
		})
	}
	return stop
}

// followErased is like [backends.loop], but pauses between its streams, and shows erasedTopics to the checker. It
// ignores the response Erased, and its notices do not excuse the loss of a message in another topic.
func (b *backends) followErased(name string, c *checker.Checker, pause time.Duration) {
	b.t.Helper()
	stub, subscribers := b.stub(b.seedName()), map[string]*checker.Subscriber{}
	for _, topic := range erasedTopics {
		subscribers[topic] = c.Subscriber(name, topic)
		subscribers[topic].Load("")
	}

	b.add(name, func(f *follower) {
		handle := func(r *routerv1.SubscribeResponse, found func(int)) {
			switch m := r.GetMessage(); {
			case r.GetSubscribed() != nil:
				f.with(func() { f.routers = append(f.routers, r.GetSubscribed().GetRouter()) })
				if !r.GetSubscribed().GetContinued() {
					for _, topic := range erasedTopics {
						subscribers[topic].Load("")
					}
				}
			case subscribers[m.GetTopic()] != nil:
				var n int
				fmt.Sscan(m.GetEvent(), &n)
				found(n)
				subscribers[m.GetTopic()].ReceiveByPrefix(n, m.GetCursor())
			case m != nil:
				f.receive(m.GetTopic(), m.GetEvent())
			}
		}

		for token := ""; wait.Sleep(b.ctx, 100*time.Millisecond+pause); {
			found := c.Read("")
			stream, err := stub.Subscribe(b.ctx, requestFor(token, allTopics...))
			for err == nil {
				var r *routerv1.SubscribeResponse
				r, err = stream.Recv()
				if err == nil {
					handle(r, found)
					token = r.GetResumeToken()
				}
			}
		}
	})
}

// cursorLoop is a backend that sends a token, a prefix and cursors for some topics. It learns of a gap in one of those
// only from the response Resumed, and checks the promises of each confirmation.
type cursorLoop struct {
	t           *testing.T
	cursors     map[string]string
	subscribers map[string]*checker.Subscriber // of erasedTopics
	owed        map[string]bool                // the topics whose Resumed must still come
	continued   bool
}

// followCursors is like [backends.followErased], with cursors for some of erasedTopics and for two other topics.
func (b *backends) followCursors(name string, c *checker.Checker, pause time.Duration, withCursor []string) {
	b.t.Helper()
	stub := b.stub(b.seedName())
	l := &cursorLoop{t: b.t, cursors: map[string]string{"room:0": "", "room:quiet": ""}}
	for _, topic := range withCursor {
		l.cursors[topic] = ""
	}
	l.subscribers = map[string]*checker.Subscriber{}
	for _, topic := range erasedTopics {
		l.subscribers[topic] = c.Subscriber(name, topic)
	}

	b.add(name, func(f *follower) {
		for token := ""; wait.Sleep(b.ctx, 100*time.Millisecond+pause); {
			request := requestFor(token, allTopics...)
			for topic, cursor := range l.cursors {
				request.Topics = append(request.Topics, &routerv1.TopicSubscription{Pattern: topic, Since: &cursor})
			}

			found := c.Read("")
			stream, err := stub.Subscribe(b.ctx, request)
			for err == nil {
				var r *routerv1.SubscribeResponse
				r, err = stream.Recv()
				if err == nil {
					l.handle(f, r, found)
					token = r.GetResumeToken()
				}
			}
		}

		if len(l.owed) > 0 {
			b.t.Errorf("%s still awaits the Resumed of %v", name, l.owed)
		}
	})
}

func (l *cursorLoop) handle(f *follower, r *routerv1.SubscribeResponse, found func(int)) {
	switch {
	case r.GetSubscribed() != nil:
		f.with(func() { f.routers = append(f.routers, r.GetSubscribed().GetRouter()) })
		l.confirmed(r.GetSubscribed().GetContinued())
	case r.GetErased() != nil && l.continued:
		l.t.Errorf("got %v after continued: true", r)
	case r.GetResumed() != nil:
		l.resumed(r.GetResumed())
	case r.GetMessage() != nil:
		l.received(f, r.GetMessage(), found)
	}
}

func (l *cursorLoop) confirmed(continued bool) {
	l.continued = continued
	if continued {
		return
	}

	for topic, s := range l.subscribers {
		if _, hasCursor := l.cursors[topic]; !hasCursor {
			s.Load("")
		}
	}

	l.owed = map[string]bool{}
	for topic := range l.cursors {
		l.owed[topic] = true
	}
}

func (l *cursorLoop) resumed(r *routerv1.Resumed) {
	topic, before := r.GetTopic(), l.cursors[r.GetTopic()]
	switch {
	case !l.owed[topic]:
		l.t.Errorf("got %v, although the stream owes none", r)
	case !r.GetRecovered() && (l.continued || l.subscribers[topic] == nil):
		l.t.Errorf("got %v after continued: %t", r, l.continued)
	case r.GetRecovered() && before != "" && l.subscribers[topic] == nil && r.GetCursor() != before:
		l.t.Errorf("got %v, want the cursor %s", r, before)
	}

	mustLoad := before == "" || !r.GetRecovered()
	if s := l.subscribers[topic]; s != nil && mustLoad {
		s.Load(r.GetCursor())
	}
	delete(l.owed, topic)
	l.cursors[topic] = r.GetCursor()
}

func (l *cursorLoop) received(f *follower, m *routerv1.Message, found func(int)) {
	topic := m.GetTopic()
	if l.owed[topic] {
		l.t.Errorf("got %v before the Resumed of its topic", m)
	}
	_, hasCursor := l.cursors[topic]
	if hasCursor {
		l.cursors[topic] = m.GetCursor()
	}

	s := l.subscribers[topic]
	if s == nil {
		f.receive(topic, m.GetEvent())
		return
	}

	var n int
	fmt.Sscan(m.GetEvent(), &n)
	found(n)
	if hasCursor {
		s.Receive(n, m.GetCursor())
	} else {
		s.ReceiveByPrefix(n, m.GetCursor())
	}
}
