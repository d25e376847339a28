package failure_test

import (
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/failure"
)

const s = time.Second

func TestRange(t *testing.T) {
	valid := map[time.Duration]bool{-s: false, 0: false, 3*s - 1: false, 3 * s: true, 20 * s: true, 21 * s: false}
	for value, want := range valid {
		err := failure.Check(failure.Option{FailureTimeout: value, FailureTimeoutSet: true})
		if (err == nil) != want {
			t.Errorf("%s: got %v, want valid: %v", value, err, want)
		}
	}
	if err := failure.Check(failure.Option{}); err != nil {
		t.Errorf("the zero value of a Go program: %v", err)
	}
}

func TestShortestValueCounts(t *testing.T) {
	for _, c := range []struct{ own, others, hang, planned time.Duration }{
		{0, 20 * s, 2 * s, 13 * s},
		{15 * s, 20 * s, 14 * s, 17 * s},
		{20 * s, 8 * s, 7 * s, 13 * s},
		{20 * s, -s, 2 * s, 13 * s},
	} {
		timeout := failure.New(c.own)
		timeout.Limit(c.others)
		hang, planned := timeout.Extend(failure.Hang), timeout.PlannedWait()
		if hang != c.hang || planned != c.planned {
			t.Errorf("%s beside %s: got %s and %s, want %s and %s", c.own, c.others, hang, planned, c.hang, c.planned)
		}
	}
}
