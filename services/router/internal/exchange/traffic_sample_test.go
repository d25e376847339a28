package exchange

import (
	"fmt"
	"testing"
	"time"
)

func TestEstimateCoversTenSecondsWithLateTicks(t *testing.T) {
	var s Traffic
	now := time.Unix(1e9, 0)
	s.advance(now)
	s.add("old", 100)
	for range 6 {
		s.add("t", 3)
		now = now.Add(2 * periodTime)
		s.advance(now)
	}
	if got := fmt.Sprintf("%.3v", s.Busiest(5)); got != "[{t 0.5 1.5}]" {
		t.Error(got)
	}
}

func TestRateCountsEveryBroadcastOfTheLastPeriod(t *testing.T) {
	var s Traffic
	now := time.Unix(1e9, 0)
	for _, c := range []struct {
		broadcasts int
		passed     time.Duration
		want       float64
	}{{0, 0, 0}, {5000, time.Second, 5000}, {30, time.Second / 2, 5000}, {0, time.Second, 20}, {0, time.Second, 0}} {
		for range c.broadcasts {
			s.add("t", 3)
		}
		now = now.Add(c.passed)
		s.advance(now)
		if got := s.Rate(); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
