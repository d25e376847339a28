package verify

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net"
	"net/url"
	"strconv"
	"strings"
	"sync"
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
	arrivalTimeout   = 6 * time.Second  // without a new message, after publishing has ended
	markInterval     = 10 * time.Second // longer than an edge needs to close the channels of an unreachable router
)

// Deps are what a run needs in addition to its options.
type Deps struct {
	TLS      *tls.Config                                  // for wss; ServerName is only used for edges without a name; nil uses the default of the system
	Backend  func(context.Context) (*skein.Client, error) // connects to the routers; called if messages are published over gRPC
	Started  func()                                       // called when all clients have joined
	Progress func(Progress)                               // called every second after that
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
	connected, disconnect := context.WithCancel(context.WithoutCancel(ctx))
	var background sync.WaitGroup
	defer background.Wait()
	defer disconnect()
	var backend *skein.Client
	if o.via(viaGRPC) {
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
	r.awaitArrivals()
	return r.result(connected, published), nil
}

func newRun(o Options, deps Deps) *run {
	r := &run{
		options: o, prefix: o.Prefix + strings.ToLower(rand.Text()[:8]) + ":",
		joinParams: json.RawMessage(o.JoinParams), errors: map[string]int{},
	}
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
	for deadline := time.Now().Add(joinTimeout); ; {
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
		case rejected >= len(r.clients) || time.Now().After(deadline):
			return fmt.Errorf("%w\nName the edges or their load balancer with --edge, and set --socket-params, --join-params and --topic-prefix if the topics are protected", waiting)
		case !wait.Sleep(ctx, 20*time.Millisecond):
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

// observe sets the marks of the flows and reports the progress.
func (r *run) observe(ctx context.Context, report func(Progress)) {
	began, marked := time.Now(), time.Now()
	for wait.Sleep(ctx, time.Second) {
		if time.Since(marked) >= markInterval {
			marked = time.Now()
			r.deliveries.mark()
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

// awaitArrivals waits until all messages are acknowledged and have arrived and all
// clients are connected, or until no more messages arrive.
func (r *run) awaitArrivals() {
	last, changed := counts{}, time.Now()
	ticker := time.NewTicker(50 * time.Millisecond)
	defer ticker.Stop()
	for time.Since(changed) < arrivalTimeout {
		now := r.deliveries.soFar()
		r.mu.Lock()
		acknowledged := now.acknowledged+r.failed >= now.sent
		r.mu.Unlock()
		if acknowledged && r.connected() == len(r.clients) && r.deliveries.complete() {
			return
		}
		if now.received != last.received || now.acknowledged != last.acknowledged {
			last, changed = now, time.Now()
		}
		<-ticker.C
	}
}

func (r *run) result(ctx context.Context, published time.Duration) *Result {
	c := r.deliveries.soFar()
	result := &Result{Resume: r.options.Resume, Seconds: math.Round(published.Seconds()*10) / 10, Published: c.sent, Acknowledged: c.acknowledged}
	publisher := func(i int) string {
		if i == backend {
			return viaGRPC
		}
		return fmt.Sprintf("client %d", i)
	}
	// During a rebalance, there may be no moment in which all clients are connected.
	ctx, cancel := context.WithTimeout(ctx, arrivalTimeout)
	defer cancel()
	for i, c := range r.clients {
		connected := c.ready() == nil
		for !connected && wait.Sleep(ctx, 20*time.Millisecond) {
			connected = c.ready() == nil
		}
		s := r.deliveries.result(i, publisher, r.topic)
		s.Client, s.Edge, s.Connected = i+1, c.edge, connected
		c.interruptions(&s)
		result.Subscribers = append(result.Subscribers, s)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	result.Errors = r.errors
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
	began, first := time.Now(), float64(index)/float64(callers)
	for n := 0; ; n++ {
		at := time.Duration((float64(n) + first) / rate * float64(time.Second))
		if !wait.Sleep(ctx, time.Until(began.Add(at))) {
			return
		}
		send(n)
	}
}
