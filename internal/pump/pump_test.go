package pump_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/skein-mesh/skein/internal/limits"
	"github.com/skein-mesh/skein/internal/pump"
	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/pkg/queue"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

type (
	request  = meshv1.PeerRequest
	response = meshv1.PeerResponse
)

// server implements Peer with a function of the test.
type server struct {
	meshv1.UnimplementedMeshServiceServer

	peer func(stream meshv1.MeshService_PeerServer) error
}

func (s *server) Peer(stream meshv1.MeshService_PeerServer) error { return s.peer(stream) }

// serveFunc returns a client of peer. Both are stopped at the end of the test.
type serveFunc func(t *testing.T, peer func(stream meshv1.MeshService_PeerServer) error) meshv1.MeshServiceClient

// eachTransport runs a test in virtual time, as in a fleet and as within one process.
func eachTransport(t *testing.T, test func(t *testing.T, serve serveFunc)) {
	t.Helper()
	for name, inMemory := range map[string]bool{"grpc": false, "memory": true} {
		t.Run(name, func(t *testing.T) { testkit.Bubble(t, func(t *testing.T) { test(t, transport(inMemory)) }) })
	}
}

func transport(inMemory bool) serveFunc {
	return func(t *testing.T, peer func(stream meshv1.MeshService_PeerServer) error) meshv1.MeshServiceClient {
		t.Helper()
		listener, pipes := bufconn.Listen(1<<20), new(pump.Bypass)
		s := grpc.NewServer(grpc.MaxRecvMsgSize(limits.Request))
		meshv1.RegisterMeshServiceServer(s, &server{peer: peer})
		go func() { _ = s.Serve(pipes.Listen(listener)) }()
		t.Cleanup(s.Stop)
		connect := func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }
		if !inMemory {
			return dial(t, connect)
		}
		// A message that took the connection would end its stream.
		return dial(t, connect, pipes.DialOption(), grpc.WithDefaultCallOptions(grpc.MaxCallSendMsgSize(0)))
	}
}

func dial(t *testing.T, dialer func(context.Context, string) (net.Conn, error), options ...grpc.DialOption) meshv1.MeshServiceClient {
	t.Helper()
	options = append(options, grpc.WithContextDialer(dialer), grpc.WithTransportCredentials(insecure.NewCredentials()))
	conn, err := grpc.NewClient("passthrough:///pump", options...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return meshv1.NewMeshServiceClient(conn)
}

func names() *queue.Queue[string] {
	return queue.New(64<<20, func(s string) int { return len(s) })
}

// client returns the client side of a stream. It sends names as deliveries.
func client(out *queue.Queue[string], handle func(*response) error) pump.Stream[string, request, response] {
	return pump.Stream[string, request, response]{
		First: &request{Hello: &meshv1.Hello{Id: "client"}},
		Queue: out,
		Size:  func(s string) int { return len(s) },
		Pack: func(items []string) *request {
			m := &request{}
			for _, s := range items {
				m.Deliveries = append(m.Deliveries, &meshv1.Broadcast{Topic: s})
			}
			return m
		},
		Heartbeat: func() *request { return &request{Heartbeat: true} },
		Handle:    handle,
	}
}

// answers returns the server side of a stream. It sends numbers as acknowledgements.
func answers(out *queue.Queue[uint64], handle func(*request) error) pump.Stream[uint64, response, request] {
	return pump.Stream[uint64, response, request]{
		First: &response{Hello: &meshv1.Hello{Id: "server"}},
		Queue: out,
		Size:  func(uint64) int { return 8 },
		Pack: func(items []uint64) *response {
			m := &response{}
			for _, n := range items {
				m.Acks = append(m.Acks, &meshv1.PublishAck{Seq: n})
			}
			return m
		},
		Heartbeat: func() *response { return &response{Heartbeat: true} },
		Handle:    handle,
	}
}

func numbers() *queue.Queue[uint64] { return queue.New(64<<20, func(uint64) int { return 8 }) }

func ignore[M any](*M) error { return nil }

func TestItemsOfABusyStreamDoNotWait(t *testing.T) {
	eachTransport(t, func(t *testing.T, serve serveFunc) {
		var received atomic.Int64
		c := serve(t, func(stream meshv1.MeshService_PeerServer) error {
			return answers(numbers(), func(m *request) error {
				received.Add(int64(len(m.GetDeliveries())))
				return nil
			}).Server(stream.Context(), stream)
		})
		s := client(names(), ignore)
		go s.Client(t.Context(), c.Peer)
		for sent := range int64(500) {
			s.Queue.Add("room:1")
			synctest.Wait()
			if got := received.Load(); got != sent+1 {
				t.Fatalf("%d of %d items have arrived", got, sent+1)
			}
			time.Sleep(200 * time.Microsecond) // virtual time
		}
	})
}

func TestBothDirectionsKeepTheirOrder(t *testing.T) {
	eachTransport(t, func(t *testing.T, serve serveFunc) {
		const n = 5000
		var got []string
		var mu sync.Mutex
		first, largest := "", 0
		back := numbers()
		c := serve(t, func(stream meshv1.MeshService_PeerServer) error {
			return answers(back, func(m *request) error {
				mu.Lock()
				defer mu.Unlock()
				if first == "" {
					first = m.GetHello().GetId()
				}
				largest = max(largest, len(m.GetDeliveries()))
				for _, b := range m.GetDeliveries() {
					got = append(got, b.GetTopic())
					_ = back.Push(uint64(len(got)))
				}
				return nil
			}).Server(stream.Context(), stream)
		})
		out := names()
		var want []string
		for i := range n {
			want = append(want, fmt.Sprint(i))
			_ = out.Push(want[i])
		}
		var acked []uint64
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		err := client(out, func(m *response) error {
			for _, a := range m.GetAcks() {
				acked = append(acked, a.GetSeq())
			}
			if len(acked) == n {
				cancel()
			}
			return nil
		}).Client(ctx, c.Peer)
		if !errors.Is(err, context.Canceled) {
			t.Errorf("ended with %v", err)
		}
		mu.Lock()
		defer mu.Unlock()
		if !slices.Equal(got, want) || !slices.IsSorted(acked) || len(acked) != n {
			t.Errorf("got %d of %d, acked %d", len(got), n, len(acked))
		}
		if first != "client" {
			t.Errorf("the first message came from %q", first)
		}
		if largest < 2 || largest > pump.MaxBatchItems {
			t.Errorf("the largest batch had %d items", largest)
		}
	})
}

func TestLargeItemsAreSentInSeveralMessages(t *testing.T) {
	eachTransport(t, func(t *testing.T, serve serveFunc) {
		got := make(chan int, 100)
		c := serve(t, func(stream meshv1.MeshService_PeerServer) error {
			return answers(numbers(), func(m *request) error {
				if n := len(m.GetDeliveries()); n > 0 {
					got <- n
				}
				return nil
			}).Server(stream.Context(), stream)
		})
		out := names()
		for _, size := range []int{100, pump.MaxBatchBytes, 2 * pump.MaxBatchBytes, 100, 100} {
			_ = out.Push(strings.Repeat("x", size))
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		_ = client(out, ignore[response]).Client(ctx, c.Peer)
		var batches []int
		for len(got) > 0 {
			batches = append(batches, <-got)
		}
		if !slices.Equal(batches, []int{1, 1, 1, 2}) {
			t.Errorf("batches %v", batches)
		}
	})
}

// Heartbeats keep a stream without messages open.
func TestIdleStreamStaysOpen(t *testing.T) {
	eachTransport(t, func(t *testing.T, serve serveFunc) {
		c := serve(t, func(stream meshv1.MeshService_PeerServer) error {
			return answers(numbers(), ignore[request]).Server(stream.Context(), stream)
		})
		// gRPC would pass a deadline on to the server, and either side could end the stream first.
		ctx, cancel := context.WithCancelCause(t.Context())
		over := errors.New("a minute has passed")
		defer time.AfterFunc(time.Minute, func() { cancel(over) }).Stop()
		err := client(names(), ignore[response]).Client(ctx, c.Peer)
		if !errors.Is(err, over) {
			t.Errorf("ended with %v", err)
		}
	})
}

func TestOwnWorkIsNoSilence(t *testing.T) {
	for _, work := range []time.Duration{6 * time.Second, time.Minute} {
		eachTransport(t, func(t *testing.T, serve serveFunc) {
			atServer := sync.OnceFunc(func() { time.Sleep(work) }) // virtual time
			c := serve(t, func(stream meshv1.MeshService_PeerServer) error {
				handle := func(*request) error { atServer(); return nil }
				return answers(numbers(), handle).Server(stream.Context(), stream)
			})

			ctx, cancel := context.WithCancelCause(t.Context())
			over := errors.New("the work is long over")
			defer time.AfterFunc(2*work, func() { cancel(over) }).Stop()
			atClient := sync.OnceFunc(func() { time.Sleep(work) }) // virtual time
			err := client(names(), func(*response) error { atClient(); return nil }).Client(ctx, c.Peer)
			if !errors.Is(err, over) {
				t.Errorf("with %s of work, the stream ended with %v", work, err)
			}
		})
	}
}

func TestHeartbeatsPassALongQueue(t *testing.T) {
	eachTransport(t, func(t *testing.T, serve serveFunc) {
		const messages = 100
		enough, received := errors.New("enough"), 0
		c := serve(t, func(stream meshv1.MeshService_PeerServer) error {
			return answers(numbers(), func(m *request) error {
				if m.GetHeartbeat() {
					return enough
				}
				received++
				time.Sleep(100 * time.Millisecond) // virtual time
				return nil
			}).Server(stream.Context(), stream)
		})

		out := names()
		for range messages {
			out.Add(strings.Repeat("x", pump.MaxBatchBytes))
		}
		err := client(out, ignore[response]).Client(t.Context(), c.Peer)
		if status.Convert(err).Message() != enough.Error() || received >= messages {
			t.Errorf("ended with %v after %d of %d messages, want an earlier heartbeat", err, received, messages)
		}
	})
}

func TestUnresponsiveServerIsDetected(t *testing.T) {
	eachTransport(t, func(t *testing.T, serve serveFunc) {
		c := serve(t, func(stream meshv1.MeshService_PeerServer) error {
			<-stream.Context().Done() // reads, but sends nothing
			return nil
		})
		began := time.Now()
		err := client(names(), ignore[response]).Client(t.Context(), c.Peer)
		if took := time.Since(began); !errors.Is(err, pump.ErrUnresponsive) || took > pump.IdleTimeout+2*pump.HeartbeatInterval {
			t.Errorf("ended with %v after %s", err, took)
		}
	})
}

// A client also detects a server that does not read its messages, although flow control
// blocks the sender.
func TestUnresponsiveServerIsDetectedByABlockedSender(t *testing.T) {
	eachTransport(t, func(t *testing.T, serve serveFunc) {
		c := serve(t, func(stream meshv1.MeshService_PeerServer) error {
			<-stream.Context().Done()
			return nil
		})
		out := names()
		for range 100 {
			_ = out.Push(strings.Repeat("x", pump.MaxBatchBytes))
		}
		if err := client(out, ignore[response]).Client(t.Context(), c.Peer); !errors.Is(err, pump.ErrUnresponsive) {
			t.Errorf("ended with %v", err)
		}
	})
}

func TestUnresponsiveClientIsDetected(t *testing.T) {
	eachTransport(t, func(t *testing.T, serve serveFunc) {
		ended := make(chan error, 1)
		c := serve(t, func(stream meshv1.MeshService_PeerServer) error {
			err := answers(numbers(), ignore[request]).Server(stream.Context(), stream)
			ended <- err
			return err
		})
		if _, err := c.Peer(t.Context(), new(pump.PipeRequest)); err != nil {
			t.Fatal(err)
		}
		if err := <-ended; !errors.Is(err, pump.ErrUnresponsive) {
			t.Errorf("ended with %v", err)
		}
	})
}

func TestRejectedMessageEndsTheStream(t *testing.T) {
	eachTransport(t, func(t *testing.T, serve serveFunc) {
		c := serve(t, func(stream meshv1.MeshService_PeerServer) error {
			return answers(numbers(), func(*request) error {
				return status.Error(codes.InvalidArgument, "no")
			}).Server(stream.Context(), stream)
		})
		err := client(names(), ignore[response]).Client(t.Context(), c.Peer)
		if status.Code(err) != codes.InvalidArgument {
			t.Errorf("ended with %v", err)
		}
		own := errors.New("mine")
		err = client(names(), func(*response) error { return own }).Client(t.Context(), c.Peer)
		if !errors.Is(err, own) && status.Code(err) != codes.InvalidArgument { // either error can be first
			t.Errorf("ended with %v", err)
		}
	})
}

func TestServerMayEndItsStream(t *testing.T) {
	eachTransport(t, func(t *testing.T, serve serveFunc) {
		kicked := errors.New("kicked")
		c := serve(t, func(stream meshv1.MeshService_PeerServer) error {
			ctx, cancel := context.WithCancelCause(stream.Context())
			time.AfterFunc(time.Second, func() { cancel(kicked) })
			if err := answers(numbers(), ignore[request]).Server(ctx, stream); !errors.Is(err, kicked) {
				t.Errorf("server ended with %v", err)
			}
			return status.Error(codes.Aborted, "kicked")
		})
		err := client(names(), ignore[response]).Client(t.Context(), c.Peer)
		if status.Code(err) != codes.Aborted {
			t.Errorf("client ended with %v", err)
		}
	})
}

func TestConnectionIsNeverEstablished(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		c := dial(t, func(ctx context.Context, _ string) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		})
		began := time.Now()
		err := client(names(), ignore[response]).Client(t.Context(), c.Peer)
		if took := time.Since(began); err == nil || took > pump.IdleTimeout+time.Second {
			t.Errorf("ended with %v after %s", err, took)
		}
	})
}

func TestUnresponsiveClientIsDetectedByABlockedSender(t *testing.T) {
	eachTransport(t, func(t *testing.T, serve serveFunc) {
		ended := make(chan error, 1)
		c := serve(t, func(stream meshv1.MeshService_PeerServer) error {
			s := answers(numbers(), ignore[request])
			s.First.Hello.Id = strings.Repeat("x", 2<<20) // fills the window, so that the first heartbeat blocks
			ended <- s.Server(stream.Context(), stream)
			return nil
		})
		began := time.Now()
		if _, err := c.Peer(t.Context(), new(pump.PipeRequest)); err != nil {
			t.Fatal(err)
		}
		if err := <-ended; !errors.Is(err, pump.ErrUnresponsive) || time.Since(began) != pump.IdleTimeout {
			t.Errorf("ended after %s with %v", time.Since(began), err)
		}
	})
}
