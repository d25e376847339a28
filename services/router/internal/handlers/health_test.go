package handlers

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
)

// detection is the maximum time until a router detects the failure of a backend that
// gets no calls.
const detection = checkInterval + 2*checkTimeout

// subjects returns the targets of the failed backends.
func (w *world) subjects() string {
	var all []string
	for _, f := range w.Findings() {
		all = append(all, f.GetSubject())
	}
	return strings.Join(all, " ")
}

func TestUnreachableBackendIsReportedWithoutCalls(t *testing.T) {
	inWorld(t, 8, chat("passthrough:///chat:1"), func(t *testing.T, w *world) {
		w.serve("connect:1", &fake{})
		w.serve("chat:1", &fake{})
		time.Sleep(time.Minute) // virtual time
		if got := w.subjects(); got != "" || w.log.String() != "" {
			t.Fatalf("healthy backends are reported: %s\n%s", got, w.log.String())
		}
		w.kill("chat:1")
		time.Sleep(detection) // virtual time
		findings := w.Findings()
		if len(findings) != 1 || findings[0].GetSubject() != "passthrough:///chat:1" || !strings.Contains(findings[0].GetText(), "for room:* has failed") {
			t.Fatalf("got %v", findings)
		}
		if text := findings[0].GetText(); strings.Contains(text, "connection error") {
			t.Errorf("unclear text: %s", text)
		}
		time.Sleep(time.Minute) // virtual time
		w.serve("chat:1", &fake{})
		time.Sleep(2 * detection) // virtual time
		if got := w.subjects(); got != "" {
			t.Errorf("a recovered backend is still reported: %s", got)
		}
		if w.log.Count("handler fails") != 1 || w.log.Count("handler recovered") != 1 {
			t.Errorf("logged\n%s", w.log.String())
		}
	})
}

func TestHangingHandlersAreReported(t *testing.T) {
	inWorld(t, 8, chat("passthrough:///chat:1"), func(t *testing.T, w *world) {
		var hangs atomic.Bool
		w.serve("connect:1", &fake{})
		w.serve("chat:1", &fake{before: func(ctx context.Context, method string) error {
			if hangs.Load() {
				return stuck(ctx, method)
			}
			return nil
		}})
		for range 5 {
			w.expect(w.call(t.Context(), "join", "room:1"), codes.OK)
		}
		time.Sleep(2 * countPeriod) // virtual time
		hangs.Store(true)
		w.expect(w.call(t.Context(), "join", "room:1"), codes.DeadlineExceeded)
		if got := w.subjects(); got != "passthrough:///chat:1" {
			t.Errorf("found %q", got)
		}
		hangs.Store(false)
		for range 10 {
			w.expect(w.call(t.Context(), "join", "room:1"), codes.OK)
		}
		if got := w.subjects(); got != "" {
			t.Errorf("found %q", got)
		}
	})
}

func TestFewFailuresAreNotReported(t *testing.T) {
	inWorld(t, 8, chat("passthrough:///chat:1"), func(t *testing.T, w *world) {
		var calls atomic.Int64
		w.serve("connect:1", &fake{})
		w.serve("chat:1", &fake{before: func(ctx context.Context, method string) error {
			if calls.Add(1)%3 == 0 {
				return stuck(ctx, method)
			}
			return nil
		}})
		for range 30 {
			_ = w.call(t.Context(), "join", "room:1") // every third fails
		}
		if got := w.subjects(); got != "" || w.log.Count("handler") > 0 {
			t.Errorf("found %q\n%s", got, w.log.String())
		}
	})
}

func TestOneUnreachableInstanceIsNotReported(t *testing.T) {
	inWorld(t, 8, chat(pair), func(t *testing.T, w *world) {
		w.serve("connect:1", &fake{})
		w.serve("one:1", &fake{})
		w.serve("two:1", &fake{})
		time.Sleep(time.Minute) // virtual time
		w.kill("one:1")
		time.Sleep(time.Minute) // virtual time
		if got := w.subjects(); got != "" {
			t.Errorf("found %q\n%s", got, w.log.String())
		}
		w.kill("two:1")
		time.Sleep(detection) // virtual time
		if got := w.subjects(); got != pair {
			t.Errorf("found %q", got)
		}
	})
}

func TestAHandlerRecoversOnlyWithASuccess(t *testing.T) {
	inWorld(t, 8, chat("passthrough:///chat:1"), func(t *testing.T, w *world) {
		var repaired atomic.Bool
		app := &fake{before: func(context.Context, string) error {
			if repaired.Load() {
				return nil
			}
			return errors.New("bad signature")
		}}
		recoveries := func(want int) {
			t.Helper()
			time.Sleep(time.Minute) // virtual time
			if got := w.log.Count("handler recovered"); got != want {
				t.Fatalf("got %d recoveries, want %d:\n%s", got, want, w.log.String())
			}
		}
		w.serve("connect:1", &fake{})
		w.serve("chat:1", app)
		if w.call(t.Context(), "join", "room:1") == nil {
			t.Fatal("the join has succeeded")
		}
		recoveries(0)
		w.kill("chat:1")
		recoveries(0)
		w.serve("chat:1", app)
		recoveries(0)
		repaired.Store(true)
		w.expect(w.call(t.Context(), "join", "room:1"), codes.OK)
		recoveries(1)
	})
}
