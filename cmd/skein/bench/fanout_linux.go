package bench

import (
	"bytes"
	"cmp"
	"context"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/internal/rawio"
	"github.com/skein-mesh/skein/pkg/wsframe"
)

// fanout counts deliveries. It belongs to the loop.
type fanout struct {
	heads      [][]byte       // start of the broadcasts of each topic
	byTopic    [][]*publisher // publishers of each topic
	publishers []*publisher   // all publishers, alternating between topics
	first      uint32         // number of each topic's first publisher; random, so that runs can share topics

	got        int // deliveries without duplicates
	duplicates int
	disordered int
	foreign    int
	otherRuns  int
	latency    *hdrhistogram.Histogram
	last       time.Duration // of the latest delivery
}

func newFanout(o FanoutOptions) *fanout {
	f := &fanout{byTopic: make([][]*publisher, o.Topics), latency: newHistogram()}
	f.first = rand.Uint32()
	for t := range o.Topics {
		f.heads = append(f.heads, broadcastHead(topicName(t)))
	}

	for i := range o.Publishers {
		t := i % o.Topics
		p := newPublisher(t, f.first+uint32(len(f.byTopic[t])), int(o.Payload))
		f.byTopic[t] = append(f.byTopic[t], p)
		f.publishers = append(f.publishers, p)
	}
	return f
}

// delivery reports whether a frame is a broadcast, and counts it.
func (f *fanout) delivery(c *conn, payload []byte, now time.Duration) bool {
	head := f.heads[c.topic]
	if !bytes.HasPrefix(payload, head) {
		if bytes.HasPrefix(payload, []byte("[null,null,")) {
			f.foreign++
			return true
		}
		return false
	}

	s, err := parsePayload(payload[len(head):])
	if err != nil {
		f.foreign++
		return true
	}
	index := s.publisher - f.first // a number below first wraps around, so it is out of range too
	if index >= uint32(len(f.publishers)) {
		f.otherRuns++
		return true
	}

	class := c.tally.take(index, s.seq)
	switch class {
	case outOfOrder:
		f.disordered++
	case duplicate:
		f.duplicates++
		return true
	case foreign:
		f.foreign++
		return true
	case inOrder:
	}

	f.got++
	f.last = now
	record(f.latency, now-s.sent)
	return true
}

// handleReply handles the reply to a published message.
func (f *fanout) handleReply(c *conn, m message, now time.Duration) {
	seq, err := strconv.ParseUint(m.ref, 10, 32)
	if c.pub != nil && err == nil {
		c.pub.end(seq, replied(m.payload), now)
	}
}

// progress returns the expected number of deliveries of all accepted messages, and
// whether every message has a reply.
func (f *fanout) progress(subscribers int) (expected int, acknowledged bool) {
	acknowledged = true
	for _, p := range f.publishers {
		sent, ok, bad := p.counts()
		expected += ok * subscribers
		acknowledged = acknowledged && sent == ok+bad
	}
	return expected, acknowledged
}

// result counts the lost messages and returns the result. publishing is how long the publishers ran, and whole is the
// time from their start to the last delivery.
func (f *fanout) result(conns []*conn, o FanoutOptions, publishing, whole time.Duration) *Fanout {
	whole = max(whole, publishing) // at a low rate, the last delivery is long before the end
	r := &Fanout{
		Delivered: f.got, Duplicated: f.duplicates, OutOfOrder: f.disordered, Foreign: f.foreign,
		Seconds: whole.Seconds(), Latency: quantiles(f.latency), OtherRuns: f.otherRuns,
	}

	acknowledged := newHistogram()
	for _, p := range f.publishers {
		sent, ok, bad := p.counts()
		r.Published += ok
		r.Refused += bad
		r.Unanswered += sent - ok - bad
		p.recordWaits(acknowledged)
	}

	for _, c := range conns {
		for i, p := range f.byTopic[c.topic] {
			sent, _, _ := p.counts()
			r.Lost += c.tally.lost(i, uint32(sent), p.wasAccepted)
		}
	}

	if o.Rate > 0 {
		r.Omitted = scheduled(o.Rate, o.Duration) - r.Published - r.Refused - r.Unanswered
	}
	r.Expected = r.Published * o.Sockets
	r.Acknowledged = quantiles(acknowledged)
	r.PublishedPerSecond = perSecond(r.Published, publishing.Seconds())
	r.DeliveriesPerSecond = perSecond(r.Delivered, whole.Seconds())
	return r
}

// socketSender publishes on the socket of a subscriber, with several messages per write.
type socketSender struct {
	conn *conn
	buf  []byte
	text []byte
}

func (s *socketSender) send(stamps []stamp) error {
	s.buf = s.buf[:0]
	for _, st := range stamps {
		s.text = appendPush(s.text[:0], topicName(s.conn.topic), st, s.conn.pub.size)
		s.buf = appendFrame(s.buf, wsframe.Text, s.text)
	}
	return s.conn.write(s.buf)
}

// FanOut publishes to topics with subscribers. router connects to a router. It is only
// called if the options publish over gRPC.
func FanOut(ctx context.Context, o FanoutOptions, router func(context.Context) (*grpc.ClientConn, error)) (*Report, error) {
	report := &Report{Scenario: "fanout"}
	err := against(ctx, o.Common, report, func(ctx context.Context, common Common, onFloor bool) (*Result, error) {
		o := o
		if onFloor { // the floor has only sockets
			o.Via = viaSocket
		}
		o.Common = common
		return fanOut(ctx, o, router)
	})
	return report, err
}

func fanOut(ctx context.Context, o FanoutOptions, router func(context.Context) (*grpc.ClientConn, error)) (*Result, error) {
	r, err := newRun(o.Common, o.Topics*o.Sockets)
	if err != nil {
		return nil, err
	}
	defer r.loop.close()

	r.fanout = newFanout(o)
	err = r.dial(ctx, o.Topics*o.Sockets, func(i int) (*conn, int) {
		// The sockets alternate between the topics. With --via socket, the first sockets of each topic also publish.
		c := &conn{topic: i % o.Topics}
		publishers := r.fanout.byTopic[c.topic]
		c.tally = newTally(len(publishers))
		if nth := i / o.Topics; o.Via == viaSocket && nth < len(publishers) {
			c.pub = publishers[nth]
		}
		return c, i % len(r.edges)
	})
	if err == nil {
		err = r.joinAll(ctx, 1)
	}
	if err := cmp.Or(err, r.firstFailure); err != nil {
		return nil, err
	}

	result := &Result{Operation: "delivery", Connect: r.connect.result(time.Now()), Join: r.join.result(time.Now())}
	if err := r.wait(ctx, o.Cooldown); err != nil {
		return nil, err
	}

	if o.onPublish != nil {
		o.onPublish()
	}
	return result, r.publish(ctx, o, result, router)
}

// publish runs the measured part of the scenario.
func (r *run) publish(ctx context.Context, o FanoutOptions, result *Result, router func(context.Context) (*grpc.ClientConn, error)) error {
	ctx, cancel := context.WithCancel(ctx)
	var background sync.WaitGroup
	defer background.Wait()
	defer cancel()

	senders, err := r.senders(ctx, o, router, &background)
	if err != nil {
		return err
	}
	alarm, err := rawio.NewAlarm(ctx)
	if err != nil {
		return err
	}
	p := &pace{r.fanout.publishers, senders, o.Rate, o.Window, r.clock, alarm}

	target, self, err := r.watches()
	if err != nil {
		return err
	}

	began := time.Now()
	done := make(chan time.Time, 1)
	background.Go(func() {
		p.run(ctx, o.Duration)
		done <- time.Now()
	})
	ended, err := r.collect(ctx, o, done)
	if err != nil {
		return err
	}

	result.Fanout = r.fanout.result(r.loop.conns, o, ended.Sub(began), r.began.Add(r.fanout.last).Sub(began))
	r.finish(result, target, self, r.fanout.got)
	for _, p := range r.fanout.publishers {
		if err := p.err(); err != nil && result.Problem == "" {
			result.Problem = "publisher: " + err.Error()
		}
	}
	return nil
}

// collect handles deliveries until publishing has ended and all deliveries have arrived,
// or until no delivery arrives for the grace time.
func (r *run) collect(ctx context.Context, o FanoutOptions, done <-chan time.Time) (ended time.Time, err error) {
	got := 0
	changed := r.loop.awake()
	for {
		if err := r.loop.poll(5 * time.Millisecond); err != nil {
			return ended, err
		}
		if ctx.Err() != nil {
			return ended, ctx.Err()
		}

		if ended.IsZero() {
			select {
			case ended = <-done:
				changed = r.loop.awake()
			default:
				continue
			}
		}

		if r.fanout.got != got {
			got = r.fanout.got
			changed = r.loop.awake()
		}
		expected, acknowledged := r.fanout.progress(o.Sockets)
		complete := acknowledged && got >= expected
		if complete || r.loop.awake()-changed > o.Grace {
			return ended, nil
		}
	}
}

// senders returns the sender of each publisher: the socket of a subscriber, or a gRPC
// stream.
func (r *run) senders(
	ctx context.Context, o FanoutOptions, router func(context.Context) (*grpc.ClientConn, error), background *sync.WaitGroup,
) ([]sender, error) {
	bySocket := map[*publisher]*conn{}
	for _, c := range r.loop.conns {
		if c.pub != nil {
			bySocket[c.pub] = c
		}
	}

	var client *grpc.ClientConn
	if o.Via == viaGRPC {
		var err error
		if client, err = router(ctx); err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, func() { _ = client.Close() }) // all streams have ended
	}

	var list []sender
	for _, p := range r.fanout.publishers {
		if o.Via == viaSocket {
			list = append(list, &socketSender{conn: bySocket[p]})
			continue
		}
		s := newGRPCSender(client, p, o.Window)
		background.Go(func() { s.run(ctx, r.clock) })
		list = append(list, s)
	}
	return list, nil
}
