package longpoll

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
)

// batchBytes is the approximate maximum size of the messages in one response. A larger
// message is sent alone.
const batchBytes = 256 << 10

// poller is one GET that waits for messages.
type poller struct {
	wake   chan struct{} // capacity one; signals that the send queue or the session may have changed
	secret secret        // of the request, with its receipt
}

// batch is the latest response with messages, until a poll with another receipt confirms it.
type batch struct {
	secret   secret // of the request
	messages []*meshv1.PollMessage
}

// poll waits for messages, for at most the window. It ends without messages when ctx
// ends or when a later poll replaces it.
func (c *Conn) poll(ctx context.Context, key secret) *meshv1.PollResponse {
	p := &poller{wake: make(chan struct{}, 1), secret: key}
	c.core.Mu.Lock()
	c.wake()
	c.poller.Store(p)
	if c.unconfirmed != nil && c.unconfirmed.secret != key {
		c.unconfirmed = nil
	}
	c.core.Mu.Unlock()
	defer c.leave(p)

	window := time.NewTimer(c.server.opts.Limits.Window)
	defer window.Stop()
	for ctx.Err() == nil {
		response := c.tryRespond(p)
		if response != nil {
			return response
		}

		select {
		case <-p.wake:
		case <-window.C:
			return status(http.StatusNoContent)
		case <-ctx.Done():
		}
	}
	return status(http.StatusNoContent)
}

// tryRespond returns the response to p, or nil if p must continue to wait.
func (c *Conn) tryRespond(p *poller) *meshv1.PollResponse {
	c.core.Mu.Lock()
	defer c.core.Mu.Unlock()

	switch {
	case c.poller.Load() != p:
		return status(http.StatusNoContent)
	case c.unconfirmed != nil:
		return c.respond(p, c.unconfirmed.messages)
	case c.core.Out.Len() > 0:
		messages := c.take()
		return c.respond(p, messages)
	case c.core.Phase() != transport.Open:
		delayed := c.delaysEnd()
		if !delayed {
			return status(cmp.Or(phx.Endings[c.core.Cause()].Status, http.StatusGone))
		}
	}

	c.core.Drained()
	return nil
}

// respond returns messages, and keeps them for a repetition of the request. A request without
// a receipt is never a repetition, because some clients keep their first token. The caller
// holds core.Mu.
func (c *Conn) respond(p *poller, messages []*meshv1.PollMessage) *meshv1.PollResponse {
	response := &meshv1.PollResponse{Status: http.StatusOK, Messages: messages, Session: p.secret.next().String()}
	c.unconfirmed = nil
	if p.secret != c.secret {
		c.unconfirmed = &batch{p.secret, messages}
	}
	return response
}

// take removes messages from the send queue, up to the size of one response. The caller
// holds core.Mu.
func (c *Conn) take() (messages []*meshv1.PollMessage) {
	frames, _ := c.core.Out.Take(nil)
	size, read := 0, 0
	for _, f := range frames {
		size += len(f.Payload())
		if read > 0 && size > batchBytes {
			break
		}
		read += f.Len()
		messages = append(messages, &meshv1.PollMessage{Data: f.Payload(), Binary: f.Op() == wsframe.Binary})
	}

	c.core.Out.Progress(read)
	c.core.Out.Written(read)
	c.core.Out.Trim()
	return messages
}

func (c *Conn) leave(p *poller) {
	c.core.Mu.Lock()
	defer c.core.Mu.Unlock()
	if c.poller.Load() == p {
		c.poller.Store(nil)
		c.seen = time.Now()
	}
}
