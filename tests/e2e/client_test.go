//go:build e2e

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/wsclient"
)

// message is one text frame of version 2.
type message struct {
	JoinRef, Ref json.RawMessage
	Topic, Event string
	Payload      json.RawMessage
}

// client is a Phoenix client over a [wsclient.Conn]: it joins, pushes, and waits for
// replies. All methods may be called concurrently.
type client struct {
	*wsclient.Conn
	on   func(message) // called for every broadcast, by the reading goroutine
	gone chan struct{} // closed when the connection has ended

	mu      sync.Mutex
	ref     int
	waiting map[string]func(status string, response json.RawMessage)
	end     error
}

// connect opens a socket at an edge. on is called for every broadcast.
func connect(t *testing.T, e *edge, on func(message)) *client {
	t.Helper()
	c := &client{
		Conn: e.dial(t), on: on, gone: make(chan struct{}),
		waiting: map[string]func(string, json.RawMessage){},
	}
	go c.receive()
	return c
}

func (c *client) receive() {
	defer close(c.gone)
	for {
		op, data, err := c.Read()
		if err != nil {
			c.mu.Lock()
			c.end = err
			c.mu.Unlock()
			return
		}
		if op != wsclient.Text {
			continue
		}
		var m message
		if err := json.Unmarshal(data, &[]any{&m.JoinRef, &m.Ref, &m.Topic, &m.Event, &m.Payload}); err != nil {
			continue
		}
		if m.Event == "phx_reply" {
			c.handleReply(m)
		} else if c.on != nil {
			c.on(m)
		}
	}
}

func (c *client) handleReply(m message) {
	var reply struct {
		Status   string          `json:"status"`
		Response json.RawMessage `json:"response"`
	}
	_ = json.Unmarshal(m.Payload, &reply)
	c.mu.Lock()
	done := c.waiting[string(m.Ref)]
	delete(c.waiting, string(m.Ref))
	c.mu.Unlock()
	if done != nil {
		done(reply.Status, reply.Response)
	}
}

// request sends a message, and calls done with the reply.
func (c *client) request(topic, event string, payload any, done func(status string, response json.RawMessage)) error {
	c.mu.Lock()
	c.ref++
	ref := strconv.Itoa(c.ref)
	c.waiting[strconv.Quote(ref)] = done
	c.mu.Unlock()
	joinRef := any(nil) // pushes without a join_ref are valid
	if event == "phx_join" {
		joinRef = ref
	}
	text, err := json.Marshal([]any{joinRef, ref, topic, event, payload})
	if err != nil {
		return err
	}
	return c.Text(string(text))
}

// push sends a message and waits for its reply. It returns an error for every reply
// except ok.
func (c *client) push(topic, event string, payload any) error {
	result := make(chan error, 1)
	err := c.request(topic, event, payload, func(status string, response json.RawMessage) {
		if status != "ok" {
			result <- fmt.Errorf("%s on %s: %s %s", event, topic, status, response)
			return
		}
		result <- nil
	})
	if err != nil {
		return err
	}
	timeout := time.NewTimer(30 * time.Second)
	defer timeout.Stop()
	select {
	case err := <-result:
		return err
	case <-c.gone:
		return c.err()
	case <-timeout.C:
		return fmt.Errorf("no reply to %s on %s within 30 s", event, topic)
	}
}

func (c *client) join(t *testing.T, topics ...string) {
	t.Helper()
	for _, topic := range topics {
		if err := c.push(topic, "phx_join", struct{}{}); err != nil {
			t.Fatal(err)
		}
	}
}

// err returns the reason why the connection ended, or nil if it is open.
func (c *client) err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.end
}

// stays fails the test if the connection has ended.
func (c *client) stays(t *testing.T, who string) {
	t.Helper()
	if err := c.err(); err != nil && !errors.Is(err, net.ErrClosed) {
		if errors.Is(err, io.EOF) {
			err = errors.New("closed without a close frame")
		}
		t.Errorf("the socket of %s was closed: %v", who, err)
	}
}
