package verify

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"net"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/status"

	skein "github.com/skein-mesh/skein/client"
	"github.com/skein-mesh/skein/internal/wait"
)

// event is the name of every message.
const event = "verify"

const (
	socketPublishers = 8                // maximum number of clients that publish
	joinTimeout      = 20 * time.Second // for all clients to join all topics
	roundInterval    = time.Second      // between two calls of [client.probe]
)

// Limits of the wait at the end of a run. They count from the latest new message or acknowledgement.
const (
	arrivalRounds    = 6                // for missing messages
	replyTimeout     = 6 * time.Second  // for the replies to pushes
	reconnectTimeout = 12 * time.Second // for a client without its channels
	silenceTimeout   = 25 * time.Second // for missing messages if the edge does not even answer heartbeats
)

// Deps are what a run needs in addition to its options.
type Deps struct {
	TLS      *tls.Config                                  // for wss; ServerName is only used for edges without a name; nil uses the default of the system
	Backend  func(context.Context) (*skein.Client, error) // connects to the routers; called if messages are published over gRPC
	Started  func()                                       // called when all clients have joined
	Progress func(Progress)                               // called every second after that

	// Dial opens the connections to edges; nil uses the network of the system.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// Progress of a run.
type Progress struct {
	Elapsed   time.Duration
	Connected int // clients that have joined all topics
	Clients   int
	Published int
	Received  int
	Lost      int
}

// run is one run.
type run struct {
	options    Options
	prefix     string // of the topics, including the random part
	joinParams json.RawMessage
	deliveries *deliveries
	clients    []*client
	dial       func(ctx context.Context, network, address string) (net.Conn, error)
	clock      clock
	ending     atomic.Bool // publishing has ended

	mu     sync.Mutex
	errors map[string]int // numbers of failed publishes by reason
	failed int            // number of failed publishes
}

// numbered is the payload of every message.
type numbered struct {
	Publisher int    `json:"publisher"`
	N         uint64 `json:"n"`
}

func payload(publisher int, n uint64) json.RawMessage {
	return fmt.Appendf(nil, `{"publisher":%d,"n":%d}`, publisher, n)
}

// Run publishes and receives for the duration, or until ctx ends, and returns the result.
func Run(ctx context.Context, o Options, deps Deps) (*Result, error) {
	r := newRun(o, deps)
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	var ticking sync.WaitGroup
	defer ticking.Wait()
	defer stop()
	ticking.Go(func() { r.clock.run(running) })
	return r.execute(ctx, deps)
}

// execute is [Run] with a clock that the caller advances.
func (r *run) execute(ctx context.Context, deps Deps) (*Result, error) {
	connected, disconnect := context.WithCancel(context.WithoutCancel(ctx))
	var background sync.WaitGroup
	defer background.Wait()
	defer disconnect()

	var backend *skein.Client
	if r.options.via(viaGRPC) {
		var err error
		if backend, err = deps.Backend(ctx); err != nil {
			return nil, fmt.Errorf("%w\nTo publish over sockets only, set --via %s", err, viaSocket)
		}
		defer backend.Close() //nolint:errcheck // all calls have ended
	}

	for _, c := range r.clients {
		background.Go(func() { c.live(connected) })
	}
	background.Go(func() { r.keepAlive(connected) })
	if err := r.awaitJoins(ctx); err != nil {
		return nil, err
	}

	deps.Started()
	began := time.Now()
	background.Go(func() { r.observe(connected, deps.Progress) })
	r.publish(ctx, backend)
	published := time.Since(began)

	r.ending.Store(true)
	results := r.awaitResults(connected)
	return r.result(results, published), nil
}

func newRun(o Options, deps Deps) *run {
	r := &run{
		options: o, prefix: o.Prefix + strings.ToLower(rand.Text()[:8]) + ":",
		joinParams: json.RawMessage(o.JoinParams), errors: map[string]int{}, dial: new(net.Dialer).DialContext,
	}
	if deps.Dial != nil {
		r.dial = deps.Dial
	}

	// The backend is publisher 0, so there is one more publisher than there are publishing clients.
	publishers := publisherOf(min(o.Subscribers, socketPublishers))
	r.deliveries = newDeliveries(o.Topics, publishers, o.Subscribers, o.Resume)

	for i := range o.Subscribers {
		edge := o.Edge[i%len(o.Edge)]
		address, _ := o.endpoint(edge)      // Validate has checked it
		edge, _, _ = strings.Cut(edge, "?") // results must not show a token
		r.clients = append(r.clients, &client{
			run: r, index: i, edge: edge, url: address, tls: configFor(address, deps.TLS), channels: make([]channel, o.Topics), closed: map[string]int{}, reloads: map[string]int{},
		})
	}
	return r
}

// configFor removes the server name from a configuration unless the URL contains an IP
// address. Few certificates contain an IP address.
func configFor(address string, config *tls.Config) *tls.Config {
	u, err := url.Parse(address)
	if config == nil || err != nil || net.ParseIP(u.Hostname()) != nil {
		return config
	}
	config = config.Clone()
	config.ServerName = ""
	return config
}

func (r *run) topic(i int) string { return r.prefix + strconv.Itoa(i) }

// topicIndex returns the index of a topic of this run.
func (r *run) topicIndex(name string) (int, bool) {
	number, found := strings.CutPrefix(name, r.prefix)
	i, err := strconv.Atoi(number)
	return i, found && err == nil && i >= 0 && i < r.options.Topics
}

// awaitJoins waits until every client has joined every topic.
func (r *run) awaitJoins(ctx context.Context) error {
	end := r.clock.now() + joinTimeout
	for {
		var waiting error
		rejected := 0
		for _, c := range r.clients {
			if err := c.ready(); err != nil {
				waiting = err
				rejected += c.rejections()
			}
		}

		switch {
		case waiting == nil:
			return nil
		case rejected >= len(r.clients) || r.clock.now() > end:
			return fmt.Errorf("%w\nName the edges or their load balancer with --edge, and set --socket-params, --join-params and --topic-prefix if the topics are protected", waiting)
		}
		if !wait.Sleep(ctx, 20*time.Millisecond) {
			return errors.New("interrupted before all clients had joined")
		}
	}
}

// keepAlive sends the heartbeats of all clients.
func (r *run) keepAlive(ctx context.Context) {
	for wait.Sleep(ctx, heartbeatInterval) {
		for _, c := range r.clients {
			c.heartbeat()
		}
	}
}

// observe lets the clients probe their connections, and reports the progress.
func (r *run) observe(ctx context.Context, report func(Progress)) {
	began := time.Now()
	for wait.Sleep(ctx, roundInterval) {
		for _, c := range r.clients {
			c.probe()
		}

		c := r.deliveries.soFar()
		report(Progress{time.Since(began), r.connected(), len(r.clients), c.sent, c.received, c.lost})
	}
}

func (r *run) connected() (n int) {
	for _, c := range r.clients {
		if c.ready() == nil {
			n++
		}
	}
	return n
}

// publish publishes for the duration, or until ctx ends. Calls in progress may
// take longer.
func (r *run) publish(ctx context.Context, grpc *skein.Client) {
	calls := context.WithoutCancel(ctx)
	ctx, cancel := context.WithTimeout(ctx, r.options.Duration)
	defer cancel()

	rate := r.options.Rate
	if grpc != nil && r.options.via(viaSocket) {
		rate /= 2
	}

	var publishers sync.WaitGroup
	defer publishers.Wait()
	if r.options.via(viaSocket) {
		sockets := r.clients[:min(len(r.clients), socketPublishers)]
		for i, c := range sockets {
			publishers.Go(func() {
				pace(ctx, rate/float64(len(sockets)), i, len(sockets), func(n int) { c.push((n + i) % r.options.Topics) })
			})
		}
	}

	if grpc != nil {
		// A topic whose owner is unreachable must not delay the remaining topics.
		for topic := range r.options.Topics {
			publishers.Go(func() {
				pace(ctx, rate/float64(r.options.Topics), topic, r.options.Topics, func(int) { r.call(calls, grpc, topic) })
			})
		}
	}
}

// call publishes the next message to a topic over gRPC.
func (r *run) call(ctx context.Context, grpc *skein.Client, topic int) {
	n := r.deliveries.send(backend, topic)
	if _, err := grpc.Publish(ctx, r.topic(topic), event, payload(backend, n)); err != nil {
		r.refuse(viaGRPC, status.Code(err).String())
		return
	}
	r.deliveries.acknowledge(backend, topic, n)
}

// refuse counts a publish that failed.
func (r *run) refuse(via, reason string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failed++
	r.errors[via+": "+reason]++
}

// awaitResults returns the results of the clients. A result is final if the client is connected and has all messages,
// or if the wait for that has reached its limit. Each result is taken separately, because during a rebalance the
// clients may never all be connected at once.
func (r *run) awaitResults(ctx context.Context) []Subscriber {
	results := make([]Subscriber, len(r.clients))
	before := make([]int, len(r.clients)) // heartbeat replies before the wait for missing messages
	last := counts{}
	changed := r.clock.now()
	for first := true; ; first = false {
		totals := r.deliveries.soFar()
		progress := first || totals.received != last.received || totals.acknowledged != last.acknowledged
		if progress {
			last, changed = totals, r.clock.now()
		}

		quiet := r.clock.now() - changed
		r.mu.Lock()
		replied := totals.acknowledged+r.failed >= totals.sent || quiet >= replyTimeout
		r.mu.Unlock()

		done := true
		for i, c := range r.clients {
			s, answers := c.result()
			if progress || !s.Connected {
				before[i] = answers
			}

			arrived := s.Connected && s.Lost == 0 && replied
			stayedAway := !s.Connected && quiet >= reconnectTimeout
			expired := answers-before[i] > arrivalRounds || quiet >= silenceTimeout || stayedAway
			expiredWithoutResult := expired && results[i].Client == 0 // clients are numbered from 1
			if arrived || expiredWithoutResult {
				results[i] = s
			}
			done = done && results[i].Client != 0
		}

		if done || !wait.Sleep(ctx, clockStep) {
			return results
		}
	}
}

// publisherName returns the name of a publisher in a [Loss].
func publisherName(i int) string {
	if i == backend {
		return viaGRPC
	}
	return fmt.Sprintf("client %d", i)
}

func (r *run) result(subscribers []Subscriber, published time.Duration) *Result {
	c := r.deliveries.soFar()
	result := &Result{
		Resume: r.options.Resume, Seconds: math.Round(published.Seconds()*10) / 10,
		Published: c.sent, Acknowledged: c.acknowledged, Subscribers: subscribers,
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	result.Errors = maps.Clone(r.errors) // replies can still arrive
	if left := c.sent - c.acknowledged - r.failed; left > 0 {
		result.Errors["no reply"] = left
	}
	result.conclude()
	return result
}

// pace calls send at a rate per second until ctx ends. After a slow call, it catches up.
// The first calls of several callers are distributed over the interval; index is the
// number of the caller.
func pace(ctx context.Context, rate float64, index, callers int, send func(n int)) {
	began := time.Now()
	first := float64(index) / float64(callers)
	for n := 0; ; n++ {
		at := time.Duration((float64(n) + first) / rate * float64(time.Second))
		if !wait.Sleep(ctx, time.Until(began.Add(at))) {
			return
		}
		send(n)
	}
}
