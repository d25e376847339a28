package session

import (
	"sync"
	"time"

	"github.com/skein-mesh/skein/services/edge/internal/protocol"
)

// turn is the state of a session that has effects to execute, or a deadline. It is guarded by the
// session's lock.
//
// At most one goroutine has the turn. Others only append their effects, so effects run in the order of their steps.
// The turn is given up under the same lock that finds the queue empty, so no effect is left behind.
type turn struct {
	effects *effects // nil if there are none
	taken   bool     // a goroutine is executing effects
	timer   *time.Timer
	wakeAt  time.Time // of the timer; zero if it is stopped
}

// effects are reused, because nearly every message needs them only until it has been handled.
type effects struct {
	protocol.Effects
	next  int            // index of the first one in Queue that was not executed
	frame protocol.Frame // of the current step
}

//nolint:gochecknoglobals // pools
var (
	turns     = sync.Pool{New: func() any { return new(turn) }}
	effectSet = sync.Pool{New: func() any { return new(effects) }}
)

func (t *turn) use() *effects {
	if t.effects == nil {
		t.effects, _ = effectSet.Get().(*effects)
	}
	return t.effects
}

// postFrame is post without an allocation, for the most frequent event.
func (s *Session) postFrame(e protocol.Frame) {
	s.run(func() {
		frame := &s.turn.use().frame
		*frame = e
		s.step(frame)
		*frame = protocol.Frame{}
	})
}

// post passes an event to the protocol. Any goroutine may call it, but not under a lock of the hub.
func (s *Session) post(e protocol.Input) { s.run(func() { s.step(e) }) }

// run calls steps under the lock. It then executes all effects, unless another goroutine does.
func (s *Session) run(steps func()) {
	hasTurn := s.lockedSteps(steps)
	if hasTurn {
		s.executeAll()
	}
}

// lockedSteps reports whether the caller has taken the turn.
func (s *Session) lockedSteps(steps func()) bool {
	s.mu.Lock()
	defer s.mu.Unlock() // also after a panic, which the transport turns into a call of Closed

	if s.turn == nil {
		s.turn = turns.Get().(*turn) //nolint:errcheck,forcetypeassert // the pool has only this type
	}
	steps()

	free := !s.turn.taken
	s.turn.taken = true
	return free
}

// step returns the new effects of an event. The lock is held. Pauses and the timer change here, so
// that the reader stops after its current message even if the effects are late.
func (s *Session) step(e protocol.Input) []protocol.Effect {
	t, shared := s.turn, s.shared
	fx, now := &t.use().Effects, time.Now()
	before := len(fx.Queue)

	env := protocol.Env{
		Settings: &shared.rules().settings, Now: now, Connection: s.connection(), Kicks: (*missedKicks)(s),
		OpaqueEdge: shared.OpaqueEdge, PublicEdge: shared.PublicEdge,
	}
	waiting, all := s.client.Waiting(), &shared.Budget.waiting
	if used, limit := all.Load(), int64(env.Limits.AllWaiting); limit > 0 {
		env.Crowded = used >= limit
		env.Tight = 2*used >= limit
	}

	s.client.Step(env, e, fx)
	if fx.Relist {
		s.relist()
	}
	if more := s.client.Waiting() - waiting; more != 0 {
		all.Add(int64(more))
	}

	if fx.Pause {
		s.conn.Pause()
	} else if fx.Resume {
		s.conn.Resume()
	}

	at := fx.WakeAt
	wakesEarlier := !at.IsZero() && (t.wakeAt.IsZero() || at.Before(t.wakeAt))
	if wakesEarlier {
		t.wakeAt = at
		if t.timer != nil {
			t.timer.Stop() // a Reset would visit the timers of all sockets (decision 0065)
		}
		t.timer = time.AfterFunc(at.Sub(now), s.tick)
	}
	fx.WakeAt = time.Time{}
	return fx.Queue[before:]
}

func (s *Session) tick() {
	s.run(func() {
		s.turn.wakeAt = time.Time{}
		s.step(protocol.Tick{})
	})
}

// stopTimer lets a finished session be collected before its next deadline. It only clears the deadline, and
// [Session.nextEffect] then stops the timer.
func (s *Session) stopTimer() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.turn.wakeAt = time.Time{}
}

func (s *Session) executeAll() {
	complete := false
	defer func() {
		if !complete { // after a panic, the next event continues with the remaining effects
			s.mu.Lock()
			defer s.mu.Unlock()
			s.turn.taken = false
		}
	}()

	for e := s.nextEffect(); e != nil; e = s.nextEffect() {
		s.execute(e)
	}
	complete = true
}

// nextEffect removes and returns the next effect. If none is left, it gives up the turn and returns nil.
func (s *Session) nextEffect() protocol.Effect {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.turn

	if fx := t.effects; fx != nil {
		if fx.next < len(fx.Queue) {
			e := fx.Queue[fx.next]
			fx.Queue[fx.next] = nil
			fx.next++
			if fx.next == len(fx.Queue) {
				fx.Queue, fx.next = fx.Queue[:0], 0
			}
			return e
		}
		effectSet.Put(fx)
	}

	t.effects, t.taken = nil, false
	if t.wakeAt.IsZero() {
		if t.timer != nil {
			t.timer.Stop()
		}
		*t, s.turn = turn{}, nil
		turns.Put(t)
	}
	return nil
}
