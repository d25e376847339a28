package handlers

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/checks"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

// finding returns the finding of a check about a backend other than the connect handler, or nil.
func (w *world) finding(check checks.Row) *adminv1.Finding {
	for _, f := range w.Findings() {
		if checks.Of(f).Name == check.Name() && !strings.Contains(f.GetSubject(), "connect") {
			return f
		}
	}
	return nil
}

func TestTheAddressOfAHandlerThatRespondsIsNotDoubted(t *testing.T) {
	for _, code := range []codes.Code{codes.Internal, codes.Unavailable} {
		fails := func(string, int) (time.Duration, *handlerv1.PushResponse, error) {
			return 0, nil, status.Error(code, "connect to the database: x509: certificate has expired")
		}
		overBoth(t, 8, fails, func(t *testing.T, a *slowApp) {
			a.once(as("ann", 1), "m", false)

			advice := a.finding(checks.HandlerDown).GetAdvice()
			if strings.Contains(advice, "address") || !strings.Contains(advice, "its log") {
				t.Errorf("%s: got %q, want advice about the log, and none about the address", code, advice)
			}
		})
	}
}

func TestTheAddressIsDoubtedIfNoHandlerIsThere(t *testing.T) {
	inWorld(t, 8, chat("passthrough:///chat:1"), func(t *testing.T, w *world) {
		expectDoubt := func(situation string) {
			w.call(t.Context(), "push", "room:1")
			if advice := w.finding(checks.HandlerDown).GetAdvice(); !strings.Contains(advice, "address") {
				t.Errorf("%s: got %q, want advice about the address", situation, advice)
			}
		}

		w.serve("chat:1", handlerv1.UnimplementedChannelHandlerServer{})
		expectDoubt("another gRPC server")

		w.kill("chat:1")
		time.Sleep(detection) // virtual time
		expectDoubt("no server")
	})
}

func TestAFullPoolIsToldToLowerTheLimit(t *testing.T) {
	for name, c := range map[string]struct {
		pool, calls, users int
		want               bool
	}{
		"the limit is above the pool": {pool: 10, calls: manyCalls, users: 40, want: true},
		"the limit fits":              {pool: 10, calls: 10, users: 40},
		"one user is throttled":       {pool: 10, calls: manyCalls, users: 1},
		"the app rejects everything":  {pool: 0, calls: manyCalls, users: 40},
	} {
		inWorld(t, c.calls, chat("passthrough:///chat:1"), func(t *testing.T, w *world) {
			var busy atomic.Int64
			w.serve("chat:1", &fake{before: func(context.Context, string) error {
				defer busy.Add(-1)
				if busy.Add(1) > int64(c.pool) {
					return status.Error(codes.ResourceExhausted, "no free thread")
				}
				time.Sleep(second / 4) // virtual time
				return nil
			}})

			var burst sync.WaitGroup
			for i := range 40 {
				burst.Go(func() { w.edgePush(t.Context(), pushOf(as(fmt.Sprint(i%c.users), i), "{}")) })
			}
			burst.Wait()

			advice := w.finding(checks.HandlerShedsLoad).GetAdvice()
			if strings.Contains(advice, "lower handler_calls") != c.want {
				t.Errorf("%s: got %q, want advice: %t", name, advice, c.want)
			}

			time.Sleep(10 * time.Minute) // virtual time
			if f := w.finding(checks.HandlerShedsLoad); f != nil {
				t.Errorf("%s: got %v after ten minutes, want nothing", name, f)
			}
		})
	}
}
