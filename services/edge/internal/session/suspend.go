package session

import (
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
)

// Suspend stops all traffic of the client if e applies to it, and reports whether this call has done so. The caller
// must then call [Session.CloseSuspended]. It may be called by any goroutine.
func (s *Session) Suspend(e protocol.Suspend) (suspended bool) {
	var live []*protocol.Channel
	s.run(func() {
		for _, effect := range s.step(e) {
			ban, ok := effect.(protocol.Banned)
			suspended = suspended || ok
			if ban.Live {
				live = append(live, ban.Channel)
			}
		}
	})

	// Another goroutine may have the turn, but no broadcast may follow the return.
	for _, c := range live {
		channelOf(c).leave()
	}
	return suspended
}

// CloseSuspended closes the connection so that the client reconnects. Skein's clients keep their login after 1012, and
// would overlook a logout, so they receive the code of a disconnect.
func (s *Session) CloseSuspended(reason string) {
	s.mu.Lock()
	checksLogin := s.client.ChecksLogin()
	s.mu.Unlock()

	if checksLogin {
		s.Close(wsframe.CodeGoingAway, reason)
	} else {
		s.Close(wsframe.CodeRestart, reason)
	}
}

// All returns every session, including those that still handle the messages of a closed connection.
func (d *Directory) All() (all []*Session) {
	d.mu.Lock()
	defer d.mu.Unlock()

	for _, s := range d.open.From(0) {
		all = append(all, s)
	}
	for _, s := range d.closed.From(0) {
		all = append(all, s)
	}
	return all
}

// MissedKicks records that kicks of unknown users may have happened. Each join that has yet to learn its user is then
// repeated. Call it before the search for sessions.
func (d *Directory) MissedKicks() {
	d.KeepKick("", "", "", 0) // it takes a number, and matches no join

	l := &d.kicks
	l.mu.Lock()
	defer l.mu.Unlock()
	l.missed = l.latest[""]
}
