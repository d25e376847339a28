package callout

import (
	"context"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/connectivity"

	"github.com/skein-mesh/skein/pkg/channel"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
)

func TestTheLastPushClosesTheConnectionToARemovedRouter(t *testing.T) {
	inWorld(t, defaults(), func(t *testing.T, w *world) {
		const work = sweepInterval * 3 / 2
		w.serve("a", &router{before: func(context.Context, string) error {
			time.Sleep(work) // virtual time
			return nil
		}})
		slow := w.push(room("room:*"), "room:1", "e")
		synctest.Wait()
		w.routers.mu.Lock()
		conn := w.routers.conns["a:1"].Conn()
		w.routers.mu.Unlock()

		w.forget("a")
		expect(t, slow, nil, work)
		synctest.Wait()
		if got := conn.GetState(); got != connectivity.Shutdown {
			t.Errorf("the connection is %s, want it closed", got)
		}
	})
}

func TestJoinsAndLargeResponsesDelayNoOtherResult(t *testing.T) {
	inWorld(t, defaults(), func(t *testing.T, w *world) {
		w.serve("a", &router{push: &handlerv1.PushResponse{Assigns: strings.Repeat("x", 1<<20)}})
		ns, who, busy := room("room:*"), protocol.Caller{Topic: "room:1"}, make(chan struct{})
		w.Join(ns, who, protocol.Payload{}, func(protocol.JoinResponse, error) { <-busy })
		w.Push(ns, who, "e", "1", protocol.Payload{}, func(protocol.PushResponse, error) { <-busy })
		synctest.Wait()

		expect(t, w.push(ns, "room:2", "e"), nil, 0)
		close(busy)
	})
}

func TestAQueueOfFailingCallsNeedsNoDeepStack(t *testing.T) {
	cfg := defaults()
	cfg.WaitBytes = oneCall
	inWorld(t, cfg, func(t *testing.T, w *world) {
		w.serve("a", &router{before: stuck})
		ns, deepest := room("room:*"), 0
		for range 200 {
			w.Push(ns, protocol.Caller{Topic: "room:1"}, "e", "1", protocol.Payload{}, func(protocol.PushResponse, error) {
				deepest = max(deepest, runtime.Callers(0, make([]uintptr, 200)))
			})
		}
		last := w.push(ns, "room:1", "e")

		w.stop()
		expect(t, last, channel.ErrUnavailable, flushTime)
		if deepest > 50 {
			t.Errorf("got a stack of %d frames, want at most 50", deepest)
		}
	})
}
