package callout

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	"github.com/skein-mesh/skein/services/edge/internal/live"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
)

func (w *world) leave(n int) {
	ns := room("room:*")
	for range n {
		w.Leave(ns, protocol.Caller{Topic: "room:1"}, protocol.LeftClosed)
	}
}

// Most of the events wait much longer than the timeout of their namespace.
func TestHealthyHandlerReceivesEveryLeave(t *testing.T) {
	inWorld(t, defaults(), func(t *testing.T, w *world) {
		w.serve("a", &router{before: func(context.Context, string) error {
			time.Sleep(time.Second) // virtual time
			return nil
		}})
		const leaves = 5000
		w.leave(leaves)
		if n := w.Pending(); n != leaves {
			t.Errorf("%d pending", n)
		}
		expect(t, w.join(room("room:*"), "room:1"), nil, time.Second) // joins have their own workers
		time.Sleep(time.Minute)                                       // virtual time
		w.stop()
		if got := w.outcomes(); got["leave answered"] != leaves || w.Pending() != 0 || w.log.Len() > 0 {
			t.Errorf("counted %v, logged %s", got, &w.log)
		}
	})
}

func TestQueueHasRoomForTheLeavesOfALargeEdge(t *testing.T) {
	if _, room := (&Callout{cfg: live.Fixed(defaults())}).newLeavePool().limits(); room/overhead < 100_000 {
		t.Errorf("%d events fit", room/overhead)
	}
}

func TestOverloadedLeaveIsRepeated(t *testing.T) {
	inWorld(t, defaults(), func(t *testing.T, w *world) {
		var calls atomic.Int32
		w.serve("a", &router{before: func(context.Context, string) error {
			if calls.Add(1) < 3 {
				return status.Error(codes.ResourceExhausted, "busy")
			}
			return nil
		}})
		w.leave(1)
		time.Sleep(time.Minute) // virtual time
		if got := w.outcomes(); got["leave answered"] != 1 || calls.Load() != 3 {
			t.Errorf("counted %v after %d calls", got, calls.Load())
		}
	})
}

func TestLostLeavesAreBoundedAndLogged(t *testing.T) {
	cfg := defaults()
	cfg.WaitBytes = 256 << 10
	inWorld(t, cfg, func(t *testing.T, w *world) {
		w.serve("a", &router{before: stuck})
		size := overhead + proto.Size(&handlerv1.LeaveRequest{Caller: w.caller(protocol.Caller{Topic: "room:1"}), Reason: reasonOf(protocol.LeftClosed)})
		fit := int64(minLeaveCalls + 1<<20/size)
		w.leave(int(fit) + 10)
		if got := w.outcomes(); got["leave overloaded"] != 10 || got["waiting"]+got["in_flight"] != fit {
			t.Errorf("counted %v", got)
		}
		time.Sleep(maxLeaveWait + time.Minute) // virtual time
		if got := w.outcomes(); got["leave timeout"]+got["leave overloaded"] != fit+10 || w.running() != 0 {
			t.Errorf("counted %v", got)
		}
		w.stop()
		log := w.log.String()
		if !strings.Contains(log, "reason=overloaded events=10") || !strings.Contains(log, "reason=timeout") || strings.Count(log, "\n") > 40 {
			t.Errorf("logged %s", log)
		}
	})
}
