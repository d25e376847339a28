package bench

import (
	"crypto/tls"
	"errors"
	"fmt"
	"iter"
	"net"
)

// secured is TLS on a socket of the loop. crypto/tls cannot repeat a handshake that has found no
// data, so the handshake is a coroutine that the loop continues after each event.
type secured struct {
	net.Conn // nil; a client of crypto/tls with a server name needs only Read and Write

	socket   *conn
	tls      *tls.Conn
	readable bool // permits one read for each event, so that a busy socket cannot hold up the loop

	pause   func(error) bool // nil after the handshake
	proceed func() (error, bool)
	abandon func()
}

func newSecured(c *conn) *secured {
	s := &secured{socket: c}
	s.tls = tls.Client(s, c.edge.tls)
	s.proceed, s.abandon = iter.Pull(func(yield func(error) bool) {
		s.pause = yield
		err := s.tls.Handshake() //nolint:noctx // abandon ends it
		s.pause = nil
		yield(err)
	})
	return s
}

// handshake continues the handshake. It returns errNoData until that has ended.
func (s *secured) handshake() error {
	s.readable = true
	err, _ := s.proceed()
	if err != nil {
		return fmt.Errorf("TLS: %w", err)
	}
	s.abandon() // frees the stack
	return nil
}

// Read gives encrypted bytes to crypto/tls.
func (s *secured) Read(b []byte) (int, error) {
	for {
		if s.readable {
			s.readable = false
			if n, err := s.socket.receive(b); !errors.Is(err, errNoData) {
				return n, err
			}
		}

		if s.pause == nil {
			return 0, errNoData
		}
		resumed := s.pause(errNoData)
		if !resumed {
			return 0, errNoData
		}
	}
}

// Write takes encrypted bytes from crypto/tls.
func (s *secured) Write(b []byte) (int, error) {
	if err := s.socket.send(b); err != nil {
		return 0, err
	}
	return len(b), nil
}
