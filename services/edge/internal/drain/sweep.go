package drain

import "time"

const (
	// tick is the interval of a sweep, and its maximum time for each connection, so that
	// edges with few connections drain quickly.
	tick = 10 * time.Millisecond
	// busyTime is the minimum time that a sweep gives to pending requests.
	busyTime = 2 * time.Second
	// maxBusyTime is the part of a long spread that is reserved for them.
	maxBusyTime = 5 * time.Second
	// maxChecks is the number of busy connections that one tick may check without closing
	// any.
	maxChecks = 64
	// clientPause is the time over which clients spread their reconnects by themselves.
	clientPause = time.Second
)

// sweep closes all connections at a constant rate: first those without pending requests,
// then those whose requests were completed in the meantime, and finally the rest. These three phases end at first,
// middle and total, which all count from began.
//
// While the next client waits for room at a handler, the clock of the sweep stands still. That uses up slack, which
// is the time by which the sweep would otherwise end before its deadline.
type sweep struct {
	began  time.Time     // moves forward by the time that the sweep has waited
	first  time.Duration // time until all connections were checked once
	middle time.Duration // time until busy connections may complete their requests
	total  time.Duration // time until all connections are closed
	eager  bool          // each connection is closed as soon as it is idle

	slack   time.Duration // time that the sweep may still wait
	waiting time.Time     // when the last step had to wait; zero if it did not
	overdue bool          // it has closed a connection for which the handlers had no room

	count int    // length of todo at the start
	todo  []Conn // not checked yet
	stuck int    // length of busy at the end of middle; 0 before
	busy  []Conn // had pending requests at their last check

	skipped int // connections that were busy at their first check
}

// newSweep returns a sweep that takes at most cfg.Spread, plus the time that it waits.
func newSweep(conns []Conn, cfg Config, now time.Time) *sweep {
	s := &sweep{began: now, count: len(conns), todo: conns}
	s.first = cfg.Spread - min(cfg.Spread/4, maxBusyTime)
	if !cfg.Even {
		s.first = min(s.first, time.Duration(len(conns))*tick)
	}

	// The last two phases share a third of first, or the rest of busyTime if that is more, as far as Spread allows.
	closing := (min(cfg.Spread, max(s.first*4/3, busyTime)) - s.first) / 2
	// A call that has just begun gets its timeout, so that its client receives the reply.
	s.middle = max(s.first+closing, min(cfg.Timeout, cfg.Spread-closing))
	s.total = s.middle + closing
	s.slack = cfg.longest() - s.total
	return s
}

// canWait reports whether the sweep meets its deadline if it waits for another tick.
func (s *sweep) canWait() bool { return s.slack >= tick }

// isPaced reports whether the sweep alone spreads the reconnects of the clients that it closes now.
func (s *sweep) isPaced() bool {
	count, period := s.count, s.first
	if len(s.todo) == 0 {
		count, period = s.skipped, s.total-s.middle
	}

	isBurst := period < clientPause && period < time.Duration(count)*tick
	return !s.overdue && !isBurst
}

// step closes the connections that are due. It must be called every tick. end may leave a
// connection open and return false, but only while the sweep can wait.
func (s *sweep) step(now time.Time, end func(Conn) bool) {
	if !s.waiting.IsZero() {
		waited := min(now.Sub(s.waiting), s.slack)
		s.began = s.began.Add(waited)
		s.slack -= waited
		s.waiting = time.Time{}
	}

	spent := now.Sub(s.began) + tick
	ok := s.closeIdle(spent, end)
	if ok && len(s.todo) == 0 {
		ok = s.closeBusy(spent, end)
	}
	if !ok {
		s.waiting = now
	}
}

// closeIdle checks the connections that are due for the first time. It returns false if one must wait.
func (s *sweep) closeIdle(spent time.Duration, end func(Conn) bool) bool {
	n := due(s.count, len(s.todo), spent, s.first)
	if len(s.todo) == s.count { // a single client does not wait for the end of a long spread
		n = max(n, min(s.count, 1))
	}

	for range n {
		info := s.todo[0].Info()
		if info.NoPending {
			ended := end(s.todo[0])
			if !ended {
				return false
			}
		}

		c := take(&s.todo)
		if !info.NoPending && !info.Closing {
			s.busy = append(s.busy, c)
			s.skipped++
		}
	}
	return true
}

// closeBusy closes the connections that were busy at the first check. It returns false if one must wait.
func (s *sweep) closeBusy(spent time.Duration, end func(Conn) bool) bool {
	if s.eager {
		s.checkAgain(len(s.busy), end)
	}
	if spent < s.middle {
		// The limit spreads the busy connections evenly over the ticks that remain until middle.
		_, ok := s.checkAgain(1+int(int64(len(s.busy))*int64(tick)/int64(s.middle-spent)), end)
		return ok
	}

	if s.stuck == 0 {
		s.stuck = len(s.busy)
	}
	n := due(s.stuck, len(s.busy), spent-s.middle, s.total-s.middle)
	closed, ok := s.checkAgain(n, end)
	for ; ok && closed < n && len(s.busy) > 0; closed++ {
		ok = end(s.busy[0])
		if ok {
			take(&s.busy)
		}
	}
	return ok
}

// checkAgain closes up to limit connections whose requests were completed, and returns their
// number. ok is false if one must wait.
func (s *sweep) checkAgain(limit int, end func(Conn) bool) (closed int, ok bool) {
	for range min(limit+maxChecks, len(s.busy)) {
		if closed == limit {
			break
		}

		info := s.busy[0].Info()
		if info.NoPending {
			ended := end(s.busy[0])
			if !ended {
				return closed, false
			}
		}

		c := take(&s.busy)
		if info.NoPending || info.Closing {
			closed++
		} else {
			s.busy = append(s.busy, c)
		}
	}
	return closed, true
}

// over reports whether all connections are closed.
func (s *sweep) over() bool { return len(s.todo)+len(s.busy) == 0 }

// due returns how many connections must be closed now, so that all are closed at the end.
// count is the initial number, and left is the current one.
func due(count, left int, spent, whole time.Duration) int {
	if spent >= whole {
		return left
	}
	return max(0, int(float64(count)*float64(spent)/float64(whole))-(count-left))
}

func take(list *[]Conn) Conn {
	c := (*list)[0]
	(*list)[0] = nil
	*list = (*list)[1:]
	return c
}
