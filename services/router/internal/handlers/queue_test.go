package handlers

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/callstream"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
)

// oneWorker is a backend that needs 100 ms for each call.
func oneWorker() *fake {
	worker := make(chan struct{}, 1)
	return &fake{before: func(context.Context, string) error {
		worker <- struct{}{}
		time.Sleep(100 * time.Millisecond) // virtual time
		<-worker
		return nil
	}}
}

func (w *world) chatState() *fleetv1.HandlerState { return w.backend("passthrough:///chat:1").state() }

func TestASaturatedHandlerRefusesWithATimeAndIsNotReportedAsDown(t *testing.T) {
	inWorld(t, 1, chat("passthrough:///chat:1"), func(t *testing.T, w *world) {
		f := oneWorker()
		w.serve("chat:1", f)
		w.serve("connect:1", &fake{})
		var calls sync.WaitGroup
		for range 100 {
			calls.Go(func() {
				if err := w.call(t.Context(), "join", "room:1"); err != nil && (status.Code(err) != codes.ResourceExhausted || callstream.RetryAfter(err) <= 0) {
					t.Errorf("got %v", err)
				}
			})
			time.Sleep(time.Microsecond) // virtual time; the worker then takes the calls in their order
		}
		time.Sleep(950 * time.Millisecond) // virtual time
		if s := w.chatState(); s.GetWaitingJoins() < 75 || int(s.GetOldestWaitMs()) != 950 || s.GetCapacity() != 1 || s.GetRate() != 10 {
			t.Errorf("got %v", s)
		}
		calls.Wait()
		if counted, _ := w.outcomes(); counted["join answered"] != int64(f.count("join")) || counted["join answered"] < 10 || counted["join answered"]+counted["join refused"] != 100 {
			t.Errorf("counted %v, and the backend got %d calls", counted, f.count("join"))
		}
		if found := w.Findings(); len(found) != 1 || found[0].GetCheck() != "handler-saturated" || !strings.Contains(found[0].GetText(), `user "ann"`) {
			t.Errorf("found %v", found)
		}
		time.Sleep(11 * time.Second) // virtual time
		if found := w.Findings(); len(found) != 1 || !strings.Contains(found[0].GetAdvice(), "raise handler_calls from 1.") {
			t.Errorf("after the burst, found %v", found)
		}
		time.Sleep(10 * time.Minute) // virtual time
		if found := w.Findings(); len(found) != 0 {
			t.Errorf("still found %v", found)
		}
	})
}

func TestLargeCallsAreRefusedAtOnceAndDisplaceNoSmallOnes(t *testing.T) {
	inWorld(t, 2, chat("passthrough:///chat:1"), func(t *testing.T, w *world) {
		w.serve("chat:1", oneWorker())
		large := &payloadv1.Payload{Kind: &payloadv1.Payload_Binary{Binary: make([]byte, 1<<20)}}
		var calls sync.WaitGroup
		for range 100 {
			calls.Go(func() {
				_, _ = w.edgeJoin(t.Context(), &handlerv1.JoinRequest{Caller: caller("room:1"), Params: large})
			})
		}
		time.Sleep(time.Millisecond) // virtual time
		if s := w.chatState(); s.GetWaitingBytes() > DefaultWaitBytes || s.GetRefused() < 60 {
			t.Errorf("got %v", s)
		}
		_, err := w.edgeJoin(t.Context(), &handlerv1.JoinRequest{Caller: &handlerv1.Caller{Topic: "room:1", User: "bob"}})
		w.expect(err, codes.OK)
		calls.Wait()
	})
}

func TestAPushThatHasWaitedGetsItsWholeTimeout(t *testing.T) {
	inWorld(t, 1, chat("passthrough:///chat:1"), func(t *testing.T, w *world) {
		w.serve("chat:1", &fake{before: func(context.Context, string) error {
			time.Sleep(1500 * time.Millisecond) // virtual time; the timeout is 2 s
			return nil
		}})
		var calls sync.WaitGroup
		for i := range 3 {
			calls.Go(func() { _ = w.call(t.Context(), "push", fmt.Sprint("room:", i)) })
		}
		calls.Wait()
		if counted, _ := w.outcomes(); counted["push answered"] != 2 || counted["push refused"] != 1 {
			t.Errorf("counted %v", counted)
		}
	})
}

func TestAnOutageIsReportedAtOnceAndHoldsNoCallBack(t *testing.T) {
	inWorld(t, 8, chat("passthrough:///chat:1"), func(t *testing.T, w *world) {
		f := &fake{}
		f.before = func(context.Context, string) error {
			if n := f.count("push"); n <= 50 || n > 50+outageCalls {
				return nil
			}
			return callstream.WithRetry(status.New(codes.Unavailable, "maintenance"), time.Minute)
		}
		w.serve("chat:1", f)
		for range 50 + outageCalls {
			_ = w.call(t.Context(), "push", "room:1")
		}
		during := w.chatState().GetCondition()
		w.expect(w.call(t.Context(), "push", "room:1"), codes.OK)
		if after := w.chatState().GetCondition(); during != fleetv1.HandlerCondition_HANDLER_CONDITION_BROKEN || after != fleetv1.HandlerCondition_HANDLER_CONDITION_OK {
			t.Errorf("the handler was %s, and then %s", during, after)
		}
	})
}

func TestLeaveCallsOutlastTheTimeoutInTheQueue(t *testing.T) {
	inWorld(t, 2, chat("passthrough:///chat:1"), func(t *testing.T, w *world) {
		w.serve("chat:1", oneWorker())
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second) // the edge gives up
		defer cancel()
		var calls sync.WaitGroup
		for range 100 {
			calls.Go(func() { w.expect(w.call(ctx, "leave", "room:1"), codes.OK) })
		}
		calls.Wait()
	})
}

func TestAMissingLeaveRouteIsLeftAloneForAMinute(t *testing.T) {
	for name, c := range map[string]struct{ found, want int }{"no route": {0, missesToSkip}, "unknown rooms": {1, 50}} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 8, chat("passthrough:///chat:1"), func(t *testing.T, w *world) {
				f := &fake{}
				f.before = func(context.Context, string) error {
					if f.count("leave") <= c.found {
						return nil
					}
					return status.Error(codes.Unimplemented, "not found")
				}
				w.serve("chat:1", f)
				for i := range 50 {
					w.expect(w.call(t.Context(), "leave", fmt.Sprint("room:", i)), codes.OK)
				}
				time.Sleep(skipTime) // virtual time
				w.expect(w.call(t.Context(), "leave", "room:1"), codes.OK)
				if got := f.count("leave"); got != c.want+1 {
					t.Errorf("the backend got %d calls, want %d", got, c.want+1)
				}
			})
		})
	}
}
