// Package events sends the events about users and topics of one presence instance. Package
// census decides which events there are, and a router delivers them to the backend.
package events

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/stepwise"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/lifecycle"
	"github.com/skein-mesh/skein/pkg/ring"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/presence/internal/events/census"
)

// Intervals and timeouts.
const (
	tickInterval  = 200 * time.Millisecond
	storeTime     = 100 * time.Millisecond
	listTimeout   = time.Second
	sendTimeout   = 12 * time.Second          // longer than the timeout of the router, whose error says more
	patientTime   = sendTimeout + time.Minute // for a request whose event has timed out before
	lingerTime    = time.Second
	flushTime     = 5 * time.Second
	flushInterval = 20 * time.Millisecond
)

// Deps are the dependencies of a sender.
type Deps struct {
	Self    cluster.Member
	Members func() []cluster.Member
	Conn    func(router cluster.Member) (*grpc.ClientConn, error) // returns a shared connection
	Log     *slog.Logger
	Meter   metric.Meter
	Alone   bool // no other instance takes over, so the caller ends with [Sender.Flush]
}

// Sender runs a census, and sends its events. All methods may be called concurrently.
type Sender struct {
	// Static after construction.
	deps   Deps
	active chan struct{} // signals that the census needs ticks; capacity 1
	ticked chan struct{} // signals that there may be events to send; capacity 1

	deciding, sending delay

	mu     sync.Mutex // guards census, which only adds messages to queues
	census *census.Census
}

// New returns a sender. It is idle until an edge with events attaches.
func New(deps Deps) (*Sender, error) {
	s := &Sender{
		deps: deps, active: make(chan struct{}, 1), ticked: make(chan struct{}, 1),
		census: census.New(ring.Member{ID: deps.Self.ID, Incarnation: deps.Self.Incarnation}, census.DefaultLimits()),
	}
	return s, s.observe()
}

// Do calls f with exclusive access to the census.
func (s *Sender) Do(f func(c *census.Census, now time.Time)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f(s.census, time.Now())
	if s.census.Active() {
		wait.Wake(s.active)
	}
}

// Run creates and sends events until ctx ends.
func (s *Sender) Run(ctx context.Context) error {
	// With an empty view, the census owns no key, so it stores no events at edges while their streams end.
	defer s.Do(func(c *census.Census, _ time.Time) { c.Adopt(ring.Ring{}) })

	if s.deps.Alone {
		return lifecycle.Run(ctx, lifecycle.Func(s.decide), lifecycle.Func(s.send))
	}
	return lifecycle.Run(ctx, lifecycle.Func(s.decide), lifecycle.Func(s.send), lifecycle.Func(s.linger))
}

// Flush sends the events that no other process would. Clients are waiting for the next process, so a
// backend that fails gets less time than a slow one.
func (s *Sender) Flush(ctx context.Context) {
	began := time.Now()
	for wait.Sleep(ctx, flushInterval) {
		var done bool
		s.Do(func(c *census.Census, now time.Time) { done = c.Conclude(now) })
		if done {
			return
		}

		stats, spent := s.stats(), time.Since(began)
		failing := stats.Failed > 0 && spent > lingerTime
		if spent > flushTime || failing {
			s.deps.Log.WarnContext(ctx,
				"stopping before the backend has acknowledged all events; check events-handler", "events", stats.Queued)
			return
		}

		wait.Wake(s.ticked)
	}
}

// linger delays the stop until the edges have changed to other instances. An edge that stops at
// the same time may still leave its events here, and the request in flight can complete.
func (s *Sender) linger(ctx context.Context) error {
	<-ctx.Done()
	var active bool
	s.Do(func(c *census.Census, _ time.Time) { active = c.Active() })
	if active {
		<-time.After(lingerTime)
	}
	return nil
}

// decide gives the census the edges of a router and the time, while it is active.
func (s *Sender) decide(ctx context.Context) error {
	router := caller{deps: s.deps, timeout: listTimeout}
	for wait.For(ctx, s.active) {
		list, err := meshv1.NewEdgeListServiceClient(&router).ListEdges(ctx, &meshv1.ListEdgesRequest{})
		pause := tickInterval
		s.Do(func(c *census.Census, now time.Time) {
			if err == nil {
				c.Listed(list.GetIds(), now)
				err = c.Complete(now)
			}
			c.Tick(now)
			if c.Behind() {
				pause = stepwise.Pause
			}
			if !c.Active() {
				err = nil
			}
		})

		s.deciding.record(ctx, s.deps.Log, err)
		wait.Wake(s.ticked)
		wait.Sleep(ctx, pause)
	}
	return nil
}

// send begins the requests that are due after each tick and each response.
func (s *Sender) send(ctx context.Context) error {
	router := &caller{deps: s.deps, timeout: patientTime}
	var inFlight sync.WaitGroup
	defer inFlight.Wait()
	for wait.For(ctx, s.ticked) {
		var requests []census.Request
		s.Do(func(c *census.Census, now time.Time) { requests = c.Next(now) })

		if s.stats().Failed == 0 {
			s.sending.record(ctx, s.deps.Log, nil)
		}
		s.sending.age(ctx, s.deps.Log)

		for _, r := range requests {
			inFlight.Go(func() { s.deliver(ctx, router, r) })
		}
	}
	return nil
}

// deliver makes one request.
func (s *Sender) deliver(ctx context.Context, router *caller, r census.Request) {
	wait.Sleep(ctx, untilStored(r.Events))

	timeout := sendTimeout
	if r.Patient() {
		timeout = patientTime
	}
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	_, err := handlerv1.NewEventServiceClient(router).HandleEvents(limited, request(r.Events))
	s.Do(func(c *census.Census, now time.Time) { c.Sent(r, resultOf(err), now) })

	if err != nil {
		e := r.Events[0]
		if len(r.Events) == 1 {
			err = fmt.Errorf("%s of %.100q: %w", typeOf(e), e.Key.Name, err)
		}
		s.sending.record(ctx, s.deps.Log, err)
	}
	wait.Wake(s.ticked)
}

func resultOf(err error) census.Result {
	s := status.Convert(err)
	timedOut := s.Code() == codes.DeadlineExceeded
	// The router returns Internal if the backend has failed to process the request, as with the HTTP status 500.
	unavailable := s.Code() != codes.Internal && !timedOut
	result := census.Result{Acknowledged: err == nil, Unavailable: unavailable, TimedOut: timedOut}

	for _, detail := range s.Details() {
		if info, ok := detail.(*errdetails.RetryInfo); ok {
			result.RetryAfter = info.GetRetryDelay().AsDuration()
		}
	}
	return result
}

// untilStored returns the time that events still need to reach the edges. If the backend had one
// first and this instance crashed, the next owner would create it again, with another id.
func untilStored(events []census.Event) time.Duration {
	var newest int64
	for _, e := range events {
		newest = max(newest, e.Time)
	}
	return min(storeTime, storeTime-time.Since(time.UnixMilli(newest)))
}

func request(events []census.Event) *handlerv1.HandleEventsRequest {
	req := &handlerv1.HandleEventsRequest{}
	for _, e := range events {
		m := &handlerv1.OccupancyEvent{Type: typeOf(e), Time: timestamppb.New(time.UnixMilli(e.Time))}
		m.Subject = &handlerv1.OccupancyEvent_User{User: e.Key.Name}
		if e.Key.IsTopic {
			m.Subject = &handlerv1.OccupancyEvent_Topic{Topic: e.Key.Name}
		}

		// Every instance computes the same id for an event that the edges store.
		sum := sha256.Sum256(fmt.Appendf(nil, "%s %d %s", m.GetType(), e.Time, e.Key.Name))
		m.Id = fmt.Sprintf("evt_%x", sum[:16])
		req.Events = append(req.Events, m)
	}
	return req
}

func typeOf(e census.Event) string {
	switch {
	case e.Key.IsTopic && e.Present:
		return "topic.occupied"
	case e.Key.IsTopic:
		return "topic.empty"
	case e.Present:
		return "user.online"
	}
	return "user.offline"
}
