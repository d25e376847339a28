package client_test

import (
	"cmp"
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/client"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// forgettable is a connection that a network can forget. The client learns nothing before it writes.
type forgettable struct {
	net.Conn

	fate   atomic.Pointer[string]
	closed atomic.Bool
}

func (c *forgettable) Write(p []byte) (int, error) {
	switch fate := c.fate.Load(); {
	case fate == nil:
	case *fate == "reset":
		return 0, errors.Join(errors.New("connection reset"), c.Close())
	case *fate == "dropped":
		return len(p), nil
	case *fate == "slow":
		time.Sleep(1500 * time.Millisecond) // virtual time
	}
	return c.Conn.Write(p)
}

func (c *forgettable) Close() error {
	c.closed.Store(true)
	return c.Conn.Close()
}

// watched is a client whose connections and calls are recorded.
type watched struct {
	*client.Client

	mu     sync.Mutex
	conns  []*forgettable
	checks atomic.Int64

	delay      time.Duration // of every call
	checkError error         // of a proxy that responds in place of the router
}

func watch(t *testing.T, n *network, o client.Options) *watched {
	t.Helper()
	w := &watched{}
	dial := func(ctx context.Context, name string) (net.Conn, error) {
		conn, err := n.listeners[name].DialContext(ctx)
		w.mu.Lock()
		defer w.mu.Unlock()
		w.conns = append(w.conns, &forgettable{Conn: conn})
		return w.conns[len(w.conns)-1], err
	}
	count := func(
		ctx context.Context, method string, req, resp any, c *grpc.ClientConn, call grpc.UnaryInvoker, o ...grpc.CallOption,
	) error {
		check := strings.Contains(method, "Health")
		if check {
			w.checks.Add(1)
		}
		defer time.Sleep(w.delay) // virtual time
		if check && w.checkError != nil {
			return w.checkError
		}
		return call(ctx, method, req, resp, c, o...)
	}
	o.Dial = []grpc.DialOption{grpc.WithContextDialer(dial), grpc.WithUnaryInterceptor(count)}
	var err error
	if w.Client, err = client.New([]string{"passthrough:///a"}, o); err != nil {
		t.Fatal(err)
	}
	return w
}

func (w *watched) connections() []*forgettable {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.conns
}

func (w *watched) publish(t *testing.T) {
	if _, err := w.Publish(t.Context(), "t", "e", nil); err != nil {
		t.Error(err)
	}
}

// counting is a router without a health service, as behind a proxy that routes only the API.
func counting(messages *atomic.Int64) map[string]*fake {
	f := scripted(messages, []step{{}})
	f.batch = func(_ context.Context, req *routerv1.PublishBatchRequest) (*routerv1.PublishBatchResponse, error) {
		resp := &routerv1.PublishBatchResponse{}
		for range req.GetMessages() {
			messages.Add(1)
			resp.Results = append(resp.Results, &routerv1.PublishResult{})
		}
		return resp, nil
	}
	return map[string]*fake{"a": f}
}

func TestPublishesAfterAPauseArriveOnce(t *testing.T) {
	for fate, connections := range map[string]int{"intact": 1, "reset": 2, "dropped": 2} {
		for _, o := range []client.Options{{}, {Batch: true}, {Timeout: 100 * time.Millisecond}} {
			var messages atomic.Int64
			withFakes(t, counting(&messages), func(t *testing.T, n *network) {
				w := watch(t, n, o)
				defer w.Close()
				w.publish(t)
				time.Sleep(2 * time.Second) // virtual time
				w.connections()[0].fate.Store(&fate)
				began := time.Now()
				var calls sync.WaitGroup
				for range 5 {
					calls.Go(func() { w.publish(t) })
				}
				calls.Wait()
				got, took := len(w.connections()), time.Since(began)
				if messages.Load() != 6 || w.checks.Load() != 1 || got != connections || took > time.Second/2 {
					t.Errorf("%s, %+v: got %d messages, %d checks and %d connections after %s, want 6, 1 and %d",
						fate, o, messages.Load(), w.checks.Load(), got, took, connections)
				}
				if closed := w.connections()[0].closed.Load(); closed != (connections == 2) {
					t.Errorf("%s: the first connection is closed: %t", fate, closed)
				}
			})
		}
	}
}

func TestASlowBeginningDoesNotPassForADistantRouter(t *testing.T) {
	for name, c := range map[string]struct {
		first      time.Duration // until the first response
		subscribes bool
		failures   int
	}{
		"a publish expires":      {first: time.Second},
		"a subscription is slow": {first: time.Second, subscribes: true},
		"a publish is slow":      {first: 800 * time.Millisecond, failures: 1},
	} {
		wake := sync.OnceFunc(func() { time.Sleep(c.first) }) // virtual time
		router := &fake{
			publish: func(context.Context, *routerv1.PublishRequest) (*routerv1.PublishResponse, error) {
				wake()
				return &routerv1.PublishResponse{}, nil
			},
			subscribe: func(stream routerv1.RouterService_SubscribeServer) error {
				wake()
				message := &routerv1.SubscribeResponse_Message{Message: &routerv1.Message{Topic: "t"}}
				return stream.Send(&routerv1.SubscribeResponse{Kind: message})
			},
		}
		withFakes(t, map[string]*fake{"a": router}, func(t *testing.T, n *network) {
			w := watch(t, n, client.Options{Timeout: 900 * time.Millisecond})
			defer w.Close()
			if c.subscribes {
				for range w.Subscribe(t.Context(), client.Subscription{Topics: []string{"t"}}) {
					break
				}
			} else {
				w.Publish(t.Context(), "t", "e", nil)
			}
			for i := range 3 {
				time.Sleep(6 * time.Second) // virtual time
				w.connections()[len(w.connections())-1].fate.Store(new("dropped"))
				if _, err := w.Publish(t.Context(), "t", "e", nil); err != nil && i >= c.failures {
					t.Errorf("%s: after pause %d: %v", name, i, err)
				}
			}
		})
	}
}

func TestABusyClientChecksNothing(t *testing.T) {
	var messages atomic.Int64
	withFakes(t, counting(&messages), func(t *testing.T, n *network) {
		w := watch(t, n, client.Options{})
		defer w.Close()
		for range 100 {
			w.publish(t)
			time.Sleep(time.Second) // virtual time
		}
		if w.checks.Load() != 0 || len(w.connections()) != 1 {
			t.Errorf("got %d checks and %d connections", w.checks.Load(), len(w.connections()))
		}
	})
}

func TestALivingConnectionStays(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		delay, pause, timeout time.Duration
		checkError            error
		checks                int64
	}{
		"far, and busy":          {delay: 1200 * ms},
		"far, with short pauses": {delay: 300 * ms, pause: 2 * time.Second},
		"far, with long pauses":  {delay: 700 * ms, pause: time.Minute, checks: 3},
		"no time for a check":    {delay: 60 * ms, pause: time.Minute, timeout: 100 * ms, checks: 3},
		"a proxy's 502":          {pause: time.Minute, checkError: status.Error(codes.Unavailable, ""), checks: 3},
		"a proxy's page":         {pause: time.Minute, checkError: status.Error(codes.Unknown, ""), checks: 3},
	} {
		var messages atomic.Int64
		withFakes(t, counting(&messages), func(t *testing.T, n *network) {
			w := watch(t, n, client.Options{Timeout: c.timeout})
			defer w.Close()
			w.delay, w.checkError = c.delay, c.checkError
			for range 4 {
				w.publish(t)
				time.Sleep(c.pause) // virtual time
			}
			if got := len(w.connections()); w.checks.Load() != c.checks || got != 1 {
				t.Errorf("%s: got %d checks and %d connections, want %d and 1", name, w.checks.Load(), got, c.checks)
			}
		})
	}
}

func TestTheCheckAdaptsToALongerRoundTrip(t *testing.T) {
	var trip atomic.Int64
	slow := func(
		ctx context.Context, method string, req, resp any, c *grpc.ClientConn, call grpc.UnaryInvoker, o ...grpc.CallOption,
	) error {
		err := call(ctx, method, req, resp, c, o...)
		time.Sleep(time.Duration(trip.Load())) // virtual time
		return cmp.Or(status.FromContextError(ctx.Err()).Err(), err)
	}
	withFakes(t, counting(new(atomic.Int64)), func(t *testing.T, n *network) {
		dial := []grpc.DialOption{grpc.WithUnaryInterceptor(slow)}
		c := n.client(t, client.Options{Timeout: 550 * time.Millisecond, Dial: dial}, "a")
		defer c.Close()
		for i, ms := range []int64{170, 300, 300, 300} {
			trip.Store(ms * int64(time.Millisecond))
			if _, err := c.Publish(t.Context(), "t", "e", nil); err != nil && i != 1 { // it cannot know yet
				t.Errorf("publish %d: %v", i, err)
			}
			time.Sleep(time.Minute) // virtual time
		}
	})
}

func TestASlowConnectionKeepsItsSubscription(t *testing.T) {
	var messages atomic.Int64
	fakes := counting(&messages)
	fakes["a"].subscribe = func(stream routerv1.RouterService_SubscribeServer) error {
		time.Sleep(9 * time.Second) // virtual time
		return stream.Send(&routerv1.SubscribeResponse{
			Kind: &routerv1.SubscribeResponse_Message{Message: &routerv1.Message{Topic: "t"}},
		})
	}
	withFakes(t, fakes, func(t *testing.T, n *network) {
		w := watch(t, n, client.Options{})
		defer w.Close()
		began := time.Now()
		var subscriber sync.WaitGroup
		subscriber.Go(func() {
			for _, err := range w.Subscribe(t.Context(), client.Subscription{Topics: []string{"t"}}) {
				if err != nil || time.Since(began) != 9*time.Second {
					t.Errorf("got %v after %s, want the message of the first stream", err, time.Since(began))
				}
				return
			}
		})
		time.Sleep(2 * time.Second) // virtual time
		first := w.connections()[0]
		first.fate.Store(new("slow"))
		w.publish(t)
		first.fate.Store(nil)
		subscriber.Wait()
		converge()
		if len(w.connections()) != 2 || !first.closed.Load() {
			t.Errorf("got %d connections; the first is closed: %t", len(w.connections()), first.closed.Load())
		}
	})
}

func TestAKeyFromAFileWorksOrIsNotQuoted(t *testing.T) {
	for key, want := range map[string]string{
		"secret\n": "", "\tsecret\r\n": "", "\uFEFFsecret\t": "",
		"secret\nsecret\n": "several lines", "secret\x00": "ASCII", "secreté": "ASCII", "secret\rx": "ASCII", "\n": "white",
	} {
		if want == "" {
			withFakes(t, map[string]*fake{"a": guarded()}, func(t *testing.T, n *network) {
				c := n.client(t, client.Options{APIKey: key, Insecure: true}, "a")
				defer c.Close()
				if _, err := c.Publish(t.Context(), "t", "e", nil); err != nil {
					t.Errorf("%q: %v", key, err)
				}
			})
			continue
		}
		_, err := client.New([]string{"localhost:1"}, client.Options{APIKey: key})
		if err == nil || !strings.Contains(err.Error(), "APIKey has") || !strings.Contains(err.Error(), want) ||
			strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: got %v, want an error with APIKey and %q", key, err, want)
		}
	}
}
