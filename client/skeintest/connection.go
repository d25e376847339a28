package skeintest

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/internal/wait"
)

const heartbeatInterval = 5 * time.Second

var errTimeout = fmt.Errorf("nothing arrived within %s", patience)

// message is a frame of the Phoenix protocol.
type message struct {
	ref, topic, event string
	payload           json.RawMessage
}

// connection is a socket with one channel. It keeps each message until the test takes it.
type connection struct {
	// Static after construction.
	socket *webSocket
	topic  string
	cancel context.CancelFunc

	running sync.WaitGroup
	refs    atomic.Int64

	mu      sync.Mutex // guards the fields below
	unread  []message
	ended   error         // why no more messages arrive; nil while they do
	changed chan struct{} // closed and replaced after each change
}

// attend reads a socket and keeps it alive until close is called.
func attend(ctx context.Context, socket *webSocket, topic string) *connection {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	c := &connection{socket: socket, topic: topic, cancel: cancel, changed: make(chan struct{})}

	c.running.Go(func() {
		err := c.receive()
		c.update(func() { c.ended = err })
	})
	c.running.Go(func() {
		for range wait.Ticks(ctx, heartbeatInterval) {
			_ = socket.write(opText, []byte(`[null,"0","phoenix","heartbeat",{}]`)) // receive reports a failure
		}
	})
	return c
}

func (c *connection) close() {
	c.cancel()
	_ = c.socket.conn.Close() // it may be closed already
	c.running.Wait()
}

// receive collects messages, and returns why the channel has ended.
func (c *connection) receive() error {
	for {
		text, err := c.socket.read()
		if err != nil {
			return err
		}

		var m message
		if err := json.Unmarshal(text, &[]any{nil, &m.ref, &m.topic, &m.event, &m.payload}); err != nil {
			return fmt.Errorf("frame %s: %w", text, err)
		}
		if m.topic != c.topic {
			continue
		}

		c.update(func() { c.unread = append(c.unread, m) })
		if m.event == "phx_close" || m.event == "phx_error" {
			return fmt.Errorf("the channel has ended with %s %s", m.event, m.payload)
		}
	}
}

func (c *connection) update(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()

	change()
	close(c.changed)
	c.changed = make(chan struct{})
}

// take waits for the oldest message that is wanted, and removes it.
func (c *connection) take(ctx context.Context, wanted func(message) bool) (message, error) {
	for {
		m, changed, err := c.poll(wanted)
		if changed == nil {
			return m, err
		}

		select {
		case <-changed:
		case <-ctx.Done():
			return message{}, errTimeout
		}
	}
}

// poll returns a channel instead of a result if the caller has to wait.
func (c *connection) poll(wanted func(message) bool) (message, <-chan struct{}, error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if i := slices.IndexFunc(c.unread, wanted); i >= 0 {
		m := c.unread[i]
		c.unread = slices.Delete(c.unread, i, i+1)
		return m, nil, nil
	}
	if c.ended != nil {
		return message{}, nil, c.ended
	}
	return message{}, c.changed, nil
}

// describeUnread lists the latest messages that the test has not taken.
func (c *connection) describeUnread() string {
	c.mu.Lock()
	defer c.mu.Unlock()

	var list strings.Builder
	for _, m := range c.unread[max(0, len(c.unread)-10):] {
		fmt.Fprintf(&list, "\nunread: %s %.200s", m.event, m.payload)
	}
	return list.String()
}

// push is what a client sends.
type push struct {
	event   string
	payload json.RawMessage
	key     string // empty for a join
}

// request sends a push once, and returns the response of its reply.
func (c *connection) request(ctx context.Context, p push) (json.RawMessage, error) {
	ref := strconv.FormatInt(c.refs.Add(1), 10)
	if p.key != "" {
		ref += ";key=" + p.key
	}

	frame, err := json.Marshal([]any{"1", ref, c.topic, p.event, p.payload})
	if err != nil {
		return nil, err
	}
	writeErr := c.socket.write(opText, frame) // the reader knows better why the socket has closed

	m, err := c.take(ctx, func(m message) bool { return m.event == "phx_reply" && m.ref == ref })
	if err != nil {
		return nil, errors.Join(err, writeErr)
	}

	var reply struct {
		Status   string          `json:"status"`
		Response json.RawMessage `json:"response"`
	}
	if err := json.Unmarshal(m.payload, &reply); err != nil {
		return nil, fmt.Errorf("reply %s: %w", m.payload, err)
	}
	if reply.Status != "ok" {
		return reply.Response, reasonIn(reply.Response, reply.Status)
	}
	return reply.Response, nil
}

// replyError is the reason for which a socket, a join or a push has failed.
type replyError string

func (e replyError) Error() string { return string(e) }

func reasonIn(body []byte, status string) replyError {
	var rejection struct {
		Reason string `json:"reason"`
	}
	if err := json.Unmarshal(body, &rejection); err != nil {
		rejection.Reason = string(bytes.TrimSpace(body))
	}
	return replyError(cmp.Or(rejection.Reason, status))
}

// retry repeats an attempt after the reasons that an outage of the backend causes, until ctx ends.
func retry[T any](ctx context.Context, attempt func() (T, error)) (T, error) {
	backoff := wait.Backoff{First: 50 * time.Millisecond, Max: time.Second}
	for {
		result, err := attempt()
		reason, _ := errors.AsType[replyError](err)
		temporary := reason == "unavailable" || reason == "overloaded" || reason == "timeout"
		if !temporary {
			return result, err
		}

		slept := wait.Sleep(ctx, backoff.Next())
		if !slept {
			return result, err
		}
	}
}
