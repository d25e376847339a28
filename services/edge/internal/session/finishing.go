package session

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/latest"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
	"github.com/skein-mesh/skein/services/edge/internal/rights"
)

// finishing has the sessions whose connection has closed before they were done.
type finishing struct {
	mu       sync.Mutex
	sessions map[*Session]int // with their bytes of the budget
}

// Finishing returns the sessions that still handle messages of a closed connection. No transport
// lists them any more, but reloads have to reach them, and a stop has to wait for them.
func (s *Shared) Finishing() []*Session {
	s.finishing.mu.Lock()
	defer s.finishing.mu.Unlock()
	return slices.Collect(maps.Keys(s.finishing.sessions))
}

// finish posts the event that closes the session. If work remains, the session is listed as finishing, and its waiting
// messages count in the budget until [Session.finished]. They are dropped if the budget has no room.
func (s *Session) finish(e protocol.Input) {
	s.run(func() {
		if s.client.Closed() {
			return
		}

		s.step(e)
		if s.client.NoPending() && !s.turn.taken {
			return
		}

		bytes := s.client.Backlog()
		if bytes > 0 {
			fits := s.shared.Budget.finishing.take(bytes)
			if !fits {
				s.step(protocol.Overloaded{})
				bytes = 0
			}
		}

		f := &s.shared.finishing
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.sessions == nil {
			f.sessions = map[*Session]int{}
		}
		f.sessions[s] = bytes
	})
}

// finished executes [protocol.Finished]: it undoes finish, and completes a request that has not failed.
func (s *Session) finished() {
	s.stopTimer()

	f := &s.shared.finishing
	f.mu.Lock()
	s.shared.Budget.finishing.release(f.sessions[s])
	delete(f.sessions, s)
	if len(f.sessions) == 0 {
		f.sessions = nil
	}
	f.mu.Unlock()

	if r, ok := s.conn.(*request); ok {
		r.end(nil)
	}
}

// Request handles the messages of a client without a connection. They must be for one topic, and
// begin with a join. It returns when they are handled, or with the first failure: an error of
// package channel or grant, or the reason of a rejection.
//
// disconnected reports a disconnect of the client since its admission. Request calls it after it has listed the
// session, so each disconnect either precedes that call, or finds the session.
func (s *Shared) Request(
	ctx context.Context, id uint64, client protocol.Hello, disconnected func() (reason string, applies bool),
	messages ...phx.Message,
) error {
	r := &request{id: id, result: make(chan error, 1)}
	session := New(r, s, client)
	if reason, applies := disconnected(); applies {
		r.Close(wsframe.CodeGoingAway, reason)
		session.finish(protocol.Closed{})
	} else {
		session.finish(protocol.Request{Messages: messages})
	}

	select {
	case err := <-r.result:
		return err
	case <-ctx.Done():
		return channel.ErrTimeout
	}
}

// failed reports a failure, or nothing for nil, to a client that receives no frames.
func (s *Session) failed(err error) {
	if r, ok := s.conn.(*request); ok && err != nil {
		r.end(err)
	}
}

// request is the [Conn] of [Shared.Request].
type request struct {
	id     uint64
	result chan error // capacity one: the first result counts
}

func (r *request) end(err error) {
	select {
	case r.result <- err:
	default:
	}
}

// Close implements [Conn]. Only a disconnect closes a request.
func (r *request) Close(_ wsframe.Code, reason string) bool {
	r.end(rights.Error(cmp.Or(reason, "disconnected")))
	return true
}

// CloseAnnounced implements [Conn].
func (r *request) CloseAnnounced(_ wsframe.Frame, reason string) bool {
	return r.Close(wsframe.CodeRestart, reason)
}

// ID implements [Conn].
func (r *request) ID() uint64 { return r.id }

// Send implements [Conn].
func (*request) Send(wsframe.Frame) {}

// HasRoom implements [Conn].
func (*request) HasRoom() bool { return true }

// ExpectLatest implements [Conn].
func (*request) ExpectLatest() {}

// SendLatest implements [Conn].
func (*request) SendLatest(latest.Value) {}

// ForgetLatest implements [Conn].
func (*request) ForgetLatest(latest.Owner) {}

// Pause implements [Conn].
func (*request) Pause() {}

// Resume implements [Conn].
func (*request) Resume() {}
