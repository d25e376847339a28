package rawio

import (
	"context"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/wait"
)

func TestAlarmIsNeverEarly(t *testing.T) {
	alarm, err := NewAlarm(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range []time.Duration{-time.Hour, 0, time.Nanosecond, 20 * time.Millisecond, 300 * time.Microsecond} {
		began := time.Now()
		err := alarm.Sleep(d)
		if took := time.Since(began); err != nil || took < d {
			t.Errorf("Sleep(%v) returned %v after %v", d, err, took)
		}
	}
}

func TestAlarmEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	alarm, err := NewAlarm(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for _, when := range []string{"at the end", "after the end"} {
		if err := alarm.Sleep(time.Hour); err == nil || ctx.Err() == nil {
			t.Errorf("%s: Sleep returned %v, and the context has %v", when, err, ctx.Err())
		}
	}
}

// BenchmarkAlarm reports how long a short sleep takes, as a multiple of the same sleep on a timer of Go.
func BenchmarkAlarm(b *testing.B) {
	const d = 100 * time.Microsecond
	alarm, err := NewAlarm(b.Context())
	if err != nil {
		b.Fatal(err)
	}
	var kernel time.Duration
	for b.Loop() {
		began := time.Now()
		if err := alarm.Sleep(d); err != nil {
			b.Fatal(err)
		}
		kernel += time.Since(began)
		wait.Sleep(b.Context(), d)
	}
	b.ReportMetric(kernel.Seconds()/(b.Elapsed()-kernel).Seconds(), "alarm/timer")
}
