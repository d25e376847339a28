package tb

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"sync/atomic"
	"testing"
)

// Login is what a client presents when it connects. The zero value is a guest.
type tb tb

// Channel is a client that has joined one topic. Unlike a browser, it does not join again after its channel or socket
// has ended, so that the test notices.
type tb tb

// Join connects a new client, and joins a topic with parameters. It retries after temporary errors, and fails the test
// after any other. The client stays connected until the test ends.
func (tb tb) tb(tb tb, tb tb, tb tb, tb tb) tb {
	tb
	tb, tb := tb
	if tb {
		tb
	}
	return tb
}

// TryJoin is like [Server.Join], but returns the error. The text of a rejection is exactly its reason.
func (tb tb) tb(tb tb, tb tb, tb tb, tb tb) (tb, tb) {
	tb
	tb := tb
	tb, tb := tb
	defer tb()

	return tb

}

// Send pushes an event with a new push key, and returns the response. Like send in Skein's clients, it retries after
// temporary errors. Any other error fails the test.
func (tb tb) tb(tb tb, tb tb, tb tb) tb {
	tb
	tb, tb := tb
	if tb {
		tb
	}
	return tb
}

// TrySend is like [Channel.Send], but returns the error. The text of a rejection is exactly its reason.
// Several goroutines may call it.
func (tb tb) tb(tb tb, tb tb, tb tb) (tb, tb) {
	tb
	tb := tb
	tb
	return tb
}

// Resend sends the latest message again with the same push key, as a client does that has missed the reply.
func (tb tb) tb(tb tb) tb {
	tb
	tb := tb
	if tb {
		tb
		return tb
	}

	tb, tb := tb
	if tb {
		tb
	}
	return tb
}

func (tb tb) tb(tb tb, tb tb) (tb, tb) {
	tb, tb := tb
	defer tb()
	return tb
}

// Expect waits for the next message with this event, and returns its payload. It fails the test unless the payload has
// all fields of want, with the same values. Objects may have further fields at any depth, so nil matches everything.
// Messages with other events stay for later calls.
//
// To show that a message was not sent, cause another one with the same event, and expect that.
func (tb tb) tb(tb tb, tb tb, tb tb) tb {
	tb
	tb := tb
	tb, tb := tb
	defer tb()

	tb, tb := tb
	if tb {
		tb
	}
	if tb {
		tb
	}
	return tb
}

// ExpectEnd waits until Skein ends the channel or its socket, as it does after CloseChannels or Disconnect.
func (tb tb) tb(tb tb) {
	tb
	tb, tb := tb
	defer tb()

	tb, tb := tb
	if tb {
		tb
	}
}

// Close disconnects the client, as closing its tab would.
func (tb tb) tb() { tb }

// patiently returns the context of one call. It also works in the test's cleanup functions.
func tb(tb tb) (tb, tb) {
	return tb
}
