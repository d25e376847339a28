package skeintest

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
type Login struct {
	Token  string
	Header http.Header // such as Cookie and Origin, for a connect handler
	Params url.Values  // of the socket
}

// Channel is a client that has joined one topic. Unlike a browser, it does not join again after its channel or socket
// has ended, so that the test notices.
type Channel struct {
	Reply json.RawMessage // the response to the join

	conn *connection
	last atomic.Pointer[push]
}

// Join connects a new client, and joins a topic with parameters. It retries after temporary errors, and fails the test
// after any other. The client stays connected until the test ends.
func (s *Server) Join(tb testing.TB, login Login, topic string, params any) *Channel {
	tb.Helper()
	channel, err := s.TryJoin(tb, login, topic, params)
	if err != nil {
		tb.Fatalf("skeintest: join %s: %v", topic, err)
	}
	return channel
}

// TryJoin is like [Server.Join], but returns the error. The text of a rejection is exactly its reason.
func (s *Server) TryJoin(tb testing.TB, login Login, topic string, params any) (*Channel, error) {
	tb.Helper()
	join := push{event: "phx_join", payload: encode(tb, params)}
	ctx, cancel := patiently(tb)
	defer cancel()

	return retry(ctx, func() (*Channel, error) {
		socket, err := dial(ctx, s.Socket, login)
		if err != nil {
			return nil, err
		}

		conn := attend(ctx, socket, topic)
		reply, err := conn.request(ctx, join)
		if err != nil {
			conn.close()
			return nil, err
		}

		tb.Cleanup(conn.close)
		return &Channel{Reply: reply, conn: conn}, nil
	})
}

// Send pushes an event with a new push key, and returns the response. Like send in Skein's clients, it retries after
// temporary errors. Any other error fails the test.
func (c *Channel) Send(tb testing.TB, event string, payload any) json.RawMessage {
	tb.Helper()
	response, err := c.TrySend(tb, event, payload)
	if err != nil {
		tb.Fatalf("skeintest: send %s to %s: %v", event, c.conn.topic, err)
	}
	return response
}

// TrySend is like [Channel.Send], but returns the error. The text of a rejection is exactly its reason.
// Several goroutines may call it.
func (c *Channel) TrySend(tb testing.TB, event string, payload any) (json.RawMessage, error) {
	tb.Helper()
	p := push{event: event, payload: encode(tb, payload), key: rand.Text()}
	c.last.Store(&p)
	return c.deliver(tb, p)
}

// Resend sends the latest message again with the same push key, as a client does that has missed the reply.
func (c *Channel) Resend(tb testing.TB) json.RawMessage {
	tb.Helper()
	last := c.last.Load()
	if last == nil {
		tb.Fatal("skeintest: call Send before Resend")
		return nil
	}

	response, err := c.deliver(tb, *last)
	if err != nil {
		tb.Fatalf("skeintest: resend %s to %s: %v", last.event, c.conn.topic, err)
	}
	return response
}

func (c *Channel) deliver(tb testing.TB, p push) (json.RawMessage, error) {
	ctx, cancel := patiently(tb)
	defer cancel()
	return retry(ctx, func() (json.RawMessage, error) { return c.conn.request(ctx, p) })
}

// Expect waits for the next message with this event, and returns its payload. It fails the test unless the payload has
// all fields of want, with the same values. Objects may have further fields at any depth, so nil matches everything.
// Messages with other events stay for later calls.
//
// To show that a message was not sent, cause another one with the same event, and expect that.
func (c *Channel) Expect(tb testing.TB, event string, want any) json.RawMessage {
	tb.Helper()
	wanted := encode(tb, want)
	ctx, cancel := patiently(tb)
	defer cancel()

	m, err := c.conn.take(ctx, func(m message) bool { return m.event == event })
	if err != nil {
		tb.Fatalf("skeintest: expect %s on %s: %v%s", event, c.conn.topic, err, c.conn.describeUnread())
	}
	if want != nil && !contains(decode(tb, m.payload), decode(tb, wanted)) {
		tb.Fatalf("skeintest: %s on %s has the payload %s, want %s", event, c.conn.topic, m.payload, wanted)
	}
	return m.payload
}

// ExpectEnd waits until Skein ends the channel or its socket, as it does after CloseChannels or Disconnect.
func (c *Channel) ExpectEnd(tb testing.TB) {
	tb.Helper()
	ctx, cancel := patiently(tb)
	defer cancel()

	_, err := c.conn.take(ctx, func(message) bool { return false })
	if errors.Is(err, errTimeout) || errors.Is(err, errBinary) {
		tb.Fatalf("skeintest: the channel of %s is still open: %v", c.conn.topic, err)
	}
}

// Close disconnects the client, as closing its tab would.
func (c *Channel) Close() { c.conn.close() }

// patiently returns the context of one call. It also works in the test's cleanup functions.
func patiently(tb testing.TB) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(tb.Context()), patience)
}
