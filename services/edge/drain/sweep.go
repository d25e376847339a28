package drain

import "time"

const (
	// tick is the interval of a sweep, and its maximum time for each connection, so that
	// edges with few connections drain quickly.
	tick = 10 * time.Millisecond
	// busyTime is the minimum time that a sweep gives to pending requests.
	busyTime = 2 * time.Second
	// maxChecks is the number of busy connections that one tick may check without closing
	// any.
	maxChecks = 64
)

// sweep closes all connections at a constant rate: first those without pending requests,
// then those whose requests were completed in the meantime, and finally the rest.
type sweep struct {
	began  time.Time
	first  time.Duration // time until all connections were checked once
	middle time.Duration // time until busy connections may complete their requests
	total  time.Duration // time until all connections are closed

	count int // length of todo at the start
	todo  []Conn
	stuck int // length of busy at the end of middle; 0 before
	busy  []Conn
}

// newSweep returns a sweep that takes at most spread.
func newSweep(conns []Conn, spread time.Duration, now time.Time) *sweep {
	first := min(spread*3/4, time.Duration(len(conns))*tick)
	total := min(spread, max(first*4/3, busyTime))
	return &sweep{
		began: now, first: first, middle: (first + total) / 2, total: total, count: len(conns), todo: conns,
	}
}

// awaitCalls lets busy connections wait for a call that has just begun, so that their clients
// receive the reply. The sweep still takes at most spread.
func (s *sweep) awaitCalls(timeout, spread time.Duration) {
	closing := s.total - s.middle
	s.middle = max(s.middle, min(timeout, spread-closing))
	s.total = s.middle + closing
}

// step closes the connections that are due. It must be called every tick.
func (s *sweep) step(now time.Time, end func(Conn)) {
	spent := now.Sub(s.began) + tick
	for n := due(s.count, len(s.todo), spent, s.first); n > 0; n-- {
		if c := take(&s.todo); !closeIfNoPending(c, end) {
			s.busy = append(s.busy, c)
		}
	}
	switch {
	case len(s.todo) > 0:
	case spent < s.middle:
		s.checkAgain(1+int(int64(len(s.busy))*int64(tick)/int64(s.middle-spent)), end)
	default:
		if s.stuck == 0 {
			s.stuck = len(s.busy)
		}
		n := due(s.stuck, len(s.busy), spent-s.middle, s.total-s.middle)
		for n -= s.checkAgain(n, end); n > 0 && len(s.busy) > 0; n-- {
			end(take(&s.busy))
		}
	}
}

// checkAgain closes up to limit connections whose requests were completed, and returns their
// number.
func (s *sweep) checkAgain(limit int, end func(Conn)) (closed int) {
	for range min(limit+maxChecks, len(s.busy)) {
		if closed == limit {
			break
		}
		if c := take(&s.busy); closeIfNoPending(c, end) {
			closed++
		} else {
			s.busy = append(s.busy, c)
		}
	}
	return closed
}

// over reports whether all connections are closed.
func (s *sweep) over() bool { return len(s.todo)+len(s.busy) == 0 }

// due returns how many connections must be closed now, so that all are closed at the end.
// count is the initial number, and left is the current one.
func due(count, left int, spent, whole time.Duration) int {
	if spent >= whole {
		return left
	}
	return max(0, int(int64(count)*int64(spent)/int64(whole))-(count-left))
}

// closeIfNoPending closes a connection if it has no pending requests. It returns false if it is
// busy.
func closeIfNoPending(c Conn, end func(Conn)) bool {
	info := c.Info()
	if info.NoPending {
		end(c)
	}
	return info.NoPending || info.Closing
}

func take(list *[]Conn) Conn {
	c := (*list)[0]
	(*list)[0] = nil
	*list = (*list)[1:]
	return c
}
