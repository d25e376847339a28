package outbox

import (
	"testing"
	"time"

	"google.golang.org/grpc/codes"
)

// crowd returns a swept schedule with n topics, whose rows begin at the id 10.
func crowd(n int) *schedule {
	s := newSchedule()
	s.restart("table", "1:1:")
	_, gaps := s.beginSweep()
	s.endSweep(gaps)
	found := make([]position, n)
	for i := range found {
		found[i] = position{int64(i), 10}
	}
	s.advance("2:2:", found, true)
	return s
}

// failDue fails the first row of all topics that are due in a duty, and returns their number.
func failDue(s *schedule, d duty, code codes.Code, now time.Time) (n int) {
	d.topicsPerRound = maxKnown
	turns, _ := s.take(d, "table", now)
	for _, turn := range turns {
		turn.rows = []*row{{id: 10, outcome: failed, code: code}}
	}
	s.settle(turns, now)
	return len(turns)
}

func TestNewTopicsAndFirstRetriesDoNotWaitBehindOldOnes(t *testing.T) {
	s, now := crowd(20_000), time.Now()
	s.advance("3:3:", []position{{-1, 10}}, true)
	turns, _ := s.take(freshDuty(), "table", now)
	if turns[0].hash != -1 {
		t.Errorf("the round begins with %+v", turns[0])
	}
	s.cancel(turns[1:], now)
	failDue(s, freshDuty(), codes.PermissionDenied, now)
	now = now.Add(time.Minute)
	turns[0].rows = []*row{{id: 10, outcome: failed, code: codes.Unavailable}}
	s.settle(turns[:1], now)
	if retries, _ := s.take(retryDuty(), "table", now); retries[0].hash != -1 {
		t.Errorf("the retries begin with %+v", retries[0])
	}
}

func TestRetriesBackOff(t *testing.T) {
	s, start, attempts := crowd(1), time.Now(), 0
	failDue(s, freshDuty(), codes.Unavailable, start)
	for at := time.Duration(0); at < 10*time.Second; at += 10 * time.Millisecond {
		attempts += failDue(s, retryDuty(), codes.Unavailable, start.Add(at))
	}
	if attempts != 9 { // after 0, 0.1, 0.35, 0.85 and 1.85 s, and then every 2 s
		t.Errorf("%d attempts in 10 s", attempts)
	}
}

func TestCommitDuringATurnIsKept(t *testing.T) {
	s, now := crowd(1), time.Now()
	turns, _ := s.take(freshDuty(), "table", now)
	s.advance("3:3:", []position{{0, 5}}, true)
	turns[0].rows = []*row{{id: 10, outcome: published}}
	s.settle(turns, now)
	if turns, seen := s.take(freshDuty(), "table", now); len(turns) != 1 || turns[0].from != 5 || seen != "3:3:" {
		t.Errorf("%d turns for the snapshot %s", len(turns), seen)
	}
}

func TestForgottenTopicStartsAtItsBeginning(t *testing.T) {
	s, now := crowd(maxFailing+1), time.Now()
	failDue(s, freshDuty(), codes.PermissionDenied, now)
	s.advance("3:3:", []position{{0, 11}}, true)
	turns, _ := s.take(freshDuty(), "table", now)
	if len(turns) != 1 || turns[0].from != beginning || !s.needsSweep() {
		t.Errorf("%d turns, and no sweep follows: %t", len(turns), !s.needsSweep())
	}
}
