//go:build e2e

package outbox

import (
	"context"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/wait"
)

// A reader that gave up the call would send its rows again, and only a history recognizes such duplicates.
func TestReaderWaitsForAResponseWithinFailureTimeout(t *testing.T) {
	t.Parallel()
	d, r := newDatabase(t), newRouter(t)
	s := r.subscribe()
	var calls atomic.Int64
	slow := newProxy(t, func(ctx context.Context, req *request) (*response, error) {
		resp, err := r.inOrder(ctx, req)
		if calls.Add(1) == 1 {
			wait.Sleep(ctx, 7*time.Second)
		}
		return resp, err
	})

	d.insert("plain:1", 1, 3)
	d.reader(slow, "--timeout", "5s", "--failure-timeout", "20s")
	d.awaitNone("true")
	s.expect("plain:1", numbered(1, 3)...)
}

// The pause outlasts the 12 s after which the pings of a reader with the defaults fail.
func TestReaderOutlastsAPauseOfItsRouter(t *testing.T) {
	t.Parallel()
	d, r := newDatabase(t), newRouter(t, "--failure-timeout", "20s")
	reader := d.reader(r.grpc, "--timeout", "5s", "--failure-timeout", "20s", "--poll", "20ms").ready()
	d.insert("room:1", 1, 1)
	d.awaitNone("true")

	must(t, r.cmd.Process.Signal(syscall.SIGSTOP))
	d.insert("room:1", 2, 3)
	wait.Sleep(t.Context(), 13*time.Second)
	must(t, r.cmd.Process.Signal(syscall.SIGCONT))

	d.awaitNone("true")
	if failures := reader.metric("failures"); failures != 0 {
		t.Errorf("got %v failures, want none", failures)
	}
}
