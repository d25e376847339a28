package traffic

import (
	"fmt"
	"testing"
	"time"
)

func TestEstimateCoversTenSecondsWithLateTicks(t *testing.T) {
	var s Sampler
	now := time.Unix(1e9, 0)
	s.Advance(now)
	s.Add("old", 100)
	for range 6 {
		s.Add("t", 3)
		now = now.Add(2 * periodTime)
		s.Advance(now)
	}
	if got := fmt.Sprintf("%.3v", s.Busiest(5)); got != "[{t 0.5 1.5}]" {
		t.Error(got)
	}
}
