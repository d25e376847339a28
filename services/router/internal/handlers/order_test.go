package handlers

import (
	"context"
	"errors"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/callstream"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

func TestAWaitingPushEndsWithItsStream(t *testing.T) {
	withSlowApp(t, "grpc", 8, takes(8*second), func(t *testing.T, a *slowApp) {
		a.expect(a.push(as("ann", 1), "slow"), codes.DeadlineExceeded)

		stream, breakStream := context.WithCancel(t.Context())
		time.AfterFunc(second, breakStream)
		older := &handlerv1.PushRequest{Caller: as("ann", 1), Event: "older"}
		go a.Serve(stream, &callstream.Call{Method: callstream.Push.Method, Request: older}, func() {})

		time.Sleep(2 * second) // virtual time
		a.expect(a.push(as("ann", 1), "newer"), codes.OK)
		time.Sleep(time.Minute) // virtual time
		a.expectSeen("slow", "newer")
	})
}

func TestAStoppingRouterReturnsItsResultsButBeginsNoCall(t *testing.T) {
	withSlowApp(t, "grpc", 8, takes(3*second), func(t *testing.T, a *slowApp) {
		go a.once(as("ann", 1), "slow", true)
		time.Sleep(second) // virtual time
		time.AfterFunc(second, a.Finish)

		next := make(chan error, 1)
		go func() {
			push := &handlerv1.PushRequest{Caller: as("ann", 1), Event: "next"}
			next <- a.Serve(t.Context(), &callstream.Call{Method: callstream.Push.Method, Request: push}, func() {})
		}()

		_, err := a.once(as("ann", 2), "slow", true)
		a.expect(err, codes.OK)
		if err := <-next; !errors.Is(err, callstream.ErrStopping) {
			t.Errorf("the next push got %v, want %v", err, callstream.ErrStopping)
		}
		a.expectSeen("slow")
	})
}

func TestARetryWaitsForItsPauseAtTheClient(t *testing.T) {
	down := func(string, int) (time.Duration, *handlerv1.PushResponse, error) {
		return 0, nil, callstream.WithRetry(status.New(codes.Unavailable, "maintenance"), time.Minute)
	}
	withSlowApp(t, "grpc", 8, down, func(t *testing.T, a *slowApp) {
		a.once(as("ann", 1), "m", true)
		time.Sleep(10 * second) // virtual time

		_, err := a.once(as("ann", 1), "m", true)
		a.expect(err, codes.ResourceExhausted)
		if at, rest := time.Since(a.began), callstream.RetryAfter(err); at != 10*second || rest != 50*second {
			t.Errorf("got the delay %s at %s, want 50s at 10s", rest, at)
		}
	})
}
