package handlers

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"google.golang.org/grpc/codes"

	"github.com/skein-mesh/skein/internal/callstream"
	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// dropped returns the metric of the lost results, by reason.
func (w *world) dropped() map[string]int64 {
	var all metricdata.ResourceMetrics
	w.expect(w.reader.Collect(w.t.Context(), &all), codes.OK)

	counts := map[string]int64{}
	for _, m := range all.ScopeMetrics[0].Metrics {
		if m.Name != "skein.router.handler.results.dropped" {
			continue
		}
		for _, p := range m.Data.(metricdata.Sum[int64]).DataPoints {
			reason, _ := p.Attributes.Value("reason")
			counts[reason.AsString()] += p.Value
		}
	}
	return counts
}

func TestLostResultsAreCountedAndReported(t *testing.T) {
	plain := func(a *slowApp) { a.once(as("ann", 1), "slow", false) }
	leave := func(a *slowApp) { a.once(as("ann", 1), "slow", true) }
	send := func(a *slowApp) { a.send(as("ann", 1), "slow", 5*time.Minute) }
	withoutOwner := func(a *slowApp) {
		a.publish = func(_ context.Context, _ *meshv1.Broadcast, _ callstream.Keys, done func(string, error)) {
			done("", channel.ErrUnavailable)
		}
		plain(a)
	}
	withoutMemory := func(a *slowApp) {
		a.pushes.keptBytes = maxKept
		leave(a)
	}

	for name, c := range map[string]struct {
		over   string
		work   time.Duration
		user   func(*slowApp)
		reason string
	}{
		"a plain push is answered late":      {"http", 30 * second, plain, ""},
		"it is never answered":               {"http", never, plain, "plain_push"},
		"it is answered late over gRPC":      {"grpc", 7 * second, plain, ""},
		"its late broadcast fails":           {"http", 7 * second, withoutOwner, "unpublished"},
		"a retry succeeds":                   {"grpc", 40 * second, send, ""},
		"a sender leaves an open call":       {"http", 40 * second, leave, ""},
		"a sender leaves a closed call":      {"grpc", never, leave, "no_retry"},
		"a sender gives up after many calls": {"http", never, send, "no_retry"},
		"a late result finds no memory":      {"http", 7 * second, withoutMemory, "memory"},
	} {
		withSlowApp(t, c.over, 8, takes(c.work), func(t *testing.T, a *slowApp) {
			c.user(a)
			time.Sleep(90 * second) // virtual time

			want := map[string]int64{c.reason: 1}
			delete(want, "")
			if got := a.dropped(); !maps.Equal(got, want) {
				t.Errorf("%s: counted %v, want %v", name, got, want)
			}

			f := a.finding(checks.HandlerResultsDropped)
			if strings.Contains(f.GetText(), ": 1)") != (c.reason != "") {
				t.Errorf("%s: doctor has %v, want %v", name, f, want)
			}

			time.Sleep(reportTime) // virtual time
			if f := a.finding(checks.HandlerResultsDropped); f != nil {
				t.Errorf("%s: doctor still has %v", name, f)
			}
		})
	}
}

func TestSlowMessagesArriveAfterTheirPagesHaveClosed(t *testing.T) {
	const pages = 8
	withSlowApp(t, "http", manyCalls, takes(20*second), func(t *testing.T, a *slowApp) {
		for i := range pages {
			go a.once(as("ann", i), fmt.Sprint("slow ", i), true)
		}
		time.Sleep(time.Minute) // virtual time

		if got := a.seen(); len(got) != pages {
			t.Errorf("published %q, want %d messages", got, pages)
		}
	})
}
