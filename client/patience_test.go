package client_test

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/client"
	"github.com/skein-mesh/skein/internal/wait"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// freezable is a connection that receives nothing more once frozen is set, not even the responses to pings.
type freezable struct {
	net.Conn

	frozen *atomic.Bool
}

func (c freezable) Read(b []byte) (int, error) {
	for {
		n, err := c.Conn.Read(b)
		if err != nil || !c.frozen.Load() {
			return n, err
		}
	}
}

func confirmThenSilence(stream routerv1.RouterService_SubscribeServer) error {
	kind := &routerv1.SubscribeResponse_Subscribed{Subscribed: &routerv1.Subscribed{}}
	_ = stream.Send(&routerv1.SubscribeResponse{Kind: kind, ResumeToken: new("t")})
	wait.Sleep(stream.Context(), time.Hour)
	return nil
}

func TestFailureTimeoutExtendsTheWaitsOfASubscription(t *testing.T) {
	for name, test := range map[string]struct {
		options client.Options
		frozen  bool // otherwise a proxy responds to the pings
		want    time.Duration
	}{
		"pings":                   {client.Options{}, true, 12 * time.Second},
		"pings, long calls":       {client.Options{Timeout: time.Minute}, true, 12 * time.Second},
		"pings, raised":           {client.Options{FailureTimeout: 15 * time.Second}, true, 24 * time.Second},
		"heartbeats":              {client.Options{}, false, 15 * time.Second},
		"heartbeats, the default": {client.Options{FailureTimeout: 3 * time.Second}, false, 15 * time.Second},
		"heartbeats, raised":      {client.Options{FailureTimeout: 15 * time.Second}, false, 27 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withFakes(t, map[string]*fake{"a": {subscribe: confirmThenSilence}}, func(t *testing.T, n *network) {
				var frozen atomic.Bool
				dial := func(ctx context.Context, name string) (net.Conn, error) {
					conn, err := n.listeners[name].DialContext(ctx)
					return freezable{conn, &frozen}, err
				}
				test.options.Dial = []grpc.DialOption{grpc.WithContextDialer(dial)}
				c, err := client.New([]string{"passthrough:///a"}, test.options)
				if err != nil {
					t.Fatal(err)
				}
				defer c.Close()

				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				began := time.Now()
				time.AfterFunc(time.Millisecond, func() { frozen.Store(test.frozen) })
				var took time.Duration
				s := client.Subscription{Topics: []string{"*"}, OnInterrupted: func(error) {
					took = time.Since(began)
					cancel()
				}}
				for _, err := range c.Subscribe(ctx, s) {
					t.Fatal(err)
				}

				if took < test.want || took > test.want+3*time.Second {
					t.Errorf("got an interruption after %s, want it after %s and one more attempt", took, test.want)
				}
			})
		})
	}
}

func TestFailureTimeoutExtendsOnlyTheDefaultTimeouts(t *testing.T) {
	for name, test := range map[string]struct {
		key           string
		timeout, want time.Duration
	}{
		"without a key": {want: 22 * time.Second},
		"with a key":    {key: "k", want: 42 * time.Second},
		"own timeout":   {timeout: 5 * time.Second, want: 5 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			silent := scripted(new(atomic.Int64), []step{{takes: time.Hour}})
			withFakes(t, map[string]*fake{"a": silent}, func(t *testing.T, n *network) {
				c := n.client(t, client.Options{FailureTimeout: 15 * time.Second, Timeout: test.timeout}, "a")
				defer c.Close()

				began := time.Now()
				_, err := c.PublishMessage(t.Context(), client.Message{Topic: "t", Event: "e", IdempotencyKey: test.key})
				if took := time.Since(began); status.Code(err) != codes.DeadlineExceeded || took != test.want {
					t.Errorf("got %v after %s, want a timeout after %s", err, took, test.want)
				}
			})
		})
	}
}

func TestFailureTimeoutHasTheRangeOfTheFleet(t *testing.T) {
	for _, value := range []time.Duration{-time.Second, 15_000, 2 * time.Second, 21 * time.Second} {
		_, err := client.New([]string{"127.0.0.1:1"}, client.Options{FailureTimeout: value})
		if err == nil || !strings.Contains(err.Error(), "FailureTimeout must be 3s to 20s") {
			t.Errorf("%s: got %v, want an error with the range", value, err)
		}
	}
}
