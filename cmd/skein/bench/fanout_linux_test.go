package bench

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestGeneratorsCanShareTopics(t *testing.T) {
	o := DefaultFanout()
	o.Common, o.Sockets, o.Rate, o.Duration = target(t), 4, 100, 200*time.Millisecond
	var other *Report
	var otherErr error
	first := o
	// The other generator publishes while the sockets of the first have joined.
	first.OnPublish(func() { other, otherErr = FanOut(t.Context(), o, nil) })
	report, err := FanOut(t.Context(), first, nil)
	if err != nil || otherErr != nil {
		t.Fatal(err, otherErr)
	}
	for r, others := range map[*Report]int{report: 80, other: 0} {
		if f := r.Target.Fanout; r.Failed() != "" || f.Delivered != 80 || f.OtherRuns != others {
			t.Errorf("want 80 own deliveries and %d others: %q, %+v", others, r.Failed(), f)
		}
	}
}

func TestLowRateIsMeasuredOverTheWholeRun(t *testing.T) {
	o := DefaultFanout()
	o.Common, o.Sockets, o.Duration = target(t), 4, 200*time.Millisecond
	for _, o.Rate = range []float64{1e-12, 0.1, 5} {
		report, err := FanOut(t.Context(), o, nil)
		if err != nil {
			t.Fatal(err)
		}
		f := report.Target.Fanout
		if report.Failed() != "" || f.Delivered != 4 || f.Omitted != 0 || f.DeliveriesPerSecond > 20 {
			t.Errorf("rate %v: %q, %+v", o.Rate, report.Failed(), f)
		}
	}
}

func TestOmittedMessagesAreReported(t *testing.T) {
	o := DefaultFanout()
	o.Rate, o.Duration = 10, time.Second
	f := newFanout(o)
	for range 3 {
		f.publishers[0].begin(0)
	}
	result := Result{Fanout: f.result(nil, o, o.Duration, o.Duration)}
	if text := fmt.Sprint(result.text()); result.Fanout.Omitted != 7 || !strings.Contains(text, "7 not sent") {
		t.Errorf("3 of 10 messages were sent: %s", text)
	}
}
