package pump_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/pump"
	"github.com/skein-mesh/skein/internal/testkit"
)

var errBroken = errors.New("broken")

// linked runs a link in virtual time, with stream as its [pump.Link.Stream].
func linked(t *testing.T, stream func(context.Context, pump.Accepted) error) (*pump.Link, *testkit.Log) {
	t.Helper()
	log := &testkit.Log{}
	l := &pump.Link{
		Name: "test", Address: "passthrough:///peer", Log: slog.New(slog.NewTextHandler(log, nil)),
		Dial: func(address string) (*grpc.ClientConn, error) {
			return grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
		},
		Stream: func(ctx context.Context, conn *grpc.ClientConn, accepted pump.Accepted) error {
			if conn == nil {
				t.Error("Conn returned nil during a stream")
			}
			return stream(ctx, accepted)
		},
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		l.Run(ctx)
	}()
	t.Cleanup(func() {
		cancel()
		<-ended
	})
	return l, log
}

func TestLinkToAnUnreachablePeerTriesAgainTwiceASecond(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		attempts := 0
		_, log := linked(t, func(context.Context, pump.Accepted) error {
			attempts++
			return errBroken
		})
		time.Sleep(time.Minute) // virtual time
		synctest.Wait()
		if attempts < 100 || attempts > 150 {
			t.Errorf("%d attempts in a minute", attempts)
		}
		if n := log.Count("level="); n != 1 || log.Count("level=WARN") != 1 {
			t.Errorf("%d lines instead of one warning:\n%s", n, log)
		}
	})
}

func TestLinkReportsARefusalAfterOtherFailures(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		began := time.Now()
		_, log := linked(t, func(context.Context, pump.Accepted) error {
			if time.Since(began) < 5*time.Second {
				return errBroken
			}
			return fmt.Errorf("test: %w", status.Error(codes.Unauthenticated, "it needs the gossip key"))
		})
		time.Sleep(time.Minute) // virtual time
		synctest.Wait()
		if log.Count("level=WARN") != 2 || log.Count("it needs the gossip key") != 1 {
			t.Errorf("want one warning for each cause, got:\n%s", log)
		}
	})
}

func TestReplacedStreamIsNoWarning(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		_, log := linked(t, func(_ context.Context, accepted pump.Accepted) error {
			accepted("p1")
			return fmt.Errorf("test: %w", pump.ErrReplaced)
		})
		time.Sleep(time.Second) // virtual time
		synctest.Wait()
		if log.Count("level=WARN") != 0 {
			t.Errorf("got a warning:\n%s", log)
		}
	})
}

func TestLinkThatBreaksConnectsAgainSoon(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		var began []time.Time
		_, log := linked(t, func(ctx context.Context, accepted pump.Accepted) error {
			began = append(began, time.Now())
			accepted("p1")
			accepted("p1")
			select {
			case <-ctx.Done():
			case <-time.After(time.Second):
			}
			return errBroken
		})
		time.Sleep(10 * time.Second) // virtual time
		synctest.Wait()
		for i := range began[1:] {
			if pause := began[i+1].Sub(began[i]) - time.Second; pause < 0 || pause > 100*time.Millisecond {
				t.Errorf("a pause of %s", pause)
			}
		}
		if n := log.Count("level=INFO msg=connected"); n != len(began) || log.Count("level=WARN") != n-1 {
			t.Errorf("%d streams, but the log says:\n%s", len(began), log)
		}
	})
}

func TestReconnectDoesNotWait(t *testing.T) {
	for name, stream := range map[string]func(context.Context) error{
		"stream": func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() },
		"pause":  func(context.Context) error { return errBroken },
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				attempts := 0
				l, _ := linked(t, func(ctx context.Context, _ pump.Accepted) error {
					attempts++
					return stream(ctx)
				})
				for want := 1; want < 5; want++ {
					synctest.Wait()
					if attempts != want {
						t.Errorf("%d attempts instead of %d", attempts, want)
					}
					l.Reconnect()
				}
			})
		})
	}
}
