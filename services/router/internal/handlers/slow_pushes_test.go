package handlers

import (
	"context"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/skein-mesh/skein/internal/checks"
)

func TestAPushThatIsAnsweredLateNamesTheTimeout(t *testing.T) {
	inWorld(t, 8, chat("passthrough:///chat:1"), func(t *testing.T, w *world) {
		needs := make(chan time.Duration, 1)
		w.serve("connect:1", &fake{})
		w.serve("chat:1", &fake{before: func(context.Context, string) error {
			time.Sleep(<-needs) // virtual time
			return nil
		}})
		push := func(d time.Duration) {
			needs <- d
			w.expect(w.call(t.Context(), "push", "room:1"), codes.OK)
		}
		push(time.Second)
		if got := w.Findings(); len(got) > 0 {
			t.Errorf("got %v after a push in time, want nothing", got)
		}
		push(7 * time.Second)
		push(7 * time.Second)
		const want = "took 7s, but the timeout of the namespace is 2s"
		if got := w.finding(checks.HandlerSlow); !strings.Contains(got.GetText(), want) {
			t.Errorf("got %v, want %q", got, want)
		}
		time.Sleep(reportTime) // virtual time
		if got, lines := w.Findings(), w.log.Count("raise timeout"); len(got) > 0 || lines != 1 {
			t.Errorf("got %v and %d log lines, want no finding and one line", got, lines)
		}
	})
}
