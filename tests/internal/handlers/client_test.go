//go:build e2e

package handlers

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/wsclient"
)

// warmUp is the event of the pushes that only wait for the reuse of connections. Their number varies.
const warmUp = "warm-up"

// client is a WebSocket that makes one call at a time.
type client struct {
	t      *testing.T
	conn   *wsclient.Conn
	topic  string
	frames []string // all that it has received
}

func (s *side) connect(t *testing.T, namespace string) *client {
	conn, err := wsclient.Open(t.Context(), s.address)
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	return &client{t: t, conn: conn, topic: namespace + ":1"}
}

// call returns the frame that ends a call: its reply, or the crash of the channel. The event is also the ref.
func (c *client) call(topic, event string, s script) string {
	message, err := json.Marshal([]any{"phx_join", event, topic, event, s})
	if err == nil {
		c.conn.SetDeadline(time.Now().Add(2 * process.Patience))
		err = c.conn.Text(string(message))
	}

	for err == nil {
		var data []byte
		_, data, err = c.conn.Read()
		frame := string(data)
		c.frames = append(c.frames, frame)

		isReply := strings.Contains(frame, fmt.Sprintf(`%q,%q,"phx_reply"`, event, topic))
		if isReply || crashed(frame) {
			return frame
		}
	}
	c.t.Errorf("%s in %s: %v", event, topic, err)
	return ""
}

func succeeded(frame string) bool { return strings.Contains(frame, `"status":"ok"`) }

func crashed(frame string) bool { return strings.Contains(frame, `"phx_error"`) }

// expect makes a call that must succeed.
func (c *client) expect(event string, s script) string {
	frame := c.call(c.topic, event, s)
	if !succeeded(frame) {
		c.t.Errorf("%s in %s: got %s", event, c.topic, frame)
	}
	return frame
}

// prepare joins, and waits until two pushes in a row use the same connection to the backend.
func (c *client) prepare(b *backend) {
	c.expect("phx_join", script{})

	pace := time.NewTicker(700 * time.Millisecond)
	defer pace.Stop()
	deadline := time.Now().Add(2 * process.Patience)
	for last := ""; !b.closes && !c.t.Failed(); <-pace.C {
		peer := c.expect(warmUp, script{Peer: true})
		if peer == last {
			break
		}
		if time.Now().After(deadline) {
			c.t.Errorf("%s: the router reuses no connection", c.topic)
		}
		last = peer
	}
	c.frames = nil
}

// rest makes no call for some time, but keeps the socket open.
func (c *client) rest(pause time.Duration) {
	over := time.After(pause)
	for {
		select {
		case <-over:
			return
		case <-time.After(20 * time.Second):
			c.conn.SetDeadline(time.Now().Add(process.Patience))
			must(c.t, c.conn.Text(`[null,"beat","phoenix","heartbeat",{}]`))
		}
	}
}
