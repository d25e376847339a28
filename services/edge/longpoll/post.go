package longpoll

import (
	"context"
	"net/http"

	"github.com/skein-mesh/skein/pkg/wsframe"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/edge/internal/duplex"
)

// maxPosts is the maximum number of concurrent POSTs of one session. phoenix.js sends
// one at a time.
const maxPosts = 4

// publish passes messages to the handler, in order. It waits while the handler has paused,
// for at most the window. After the window, or if the client has disconnected, the handler
// receives the remaining messages in spite of its pause.
func (c *Conn) publish(ctx context.Context, messages []*meshv1.PollMessage) *meshv1.PollResponse {
	if s := c.beginPost(); s != http.StatusOK {
		return status(s)
	}
	defer c.endPost()
	ctx, cancel := context.WithTimeout(ctx, c.server.opts.Limits.Window)
	defer cancel()
	c.turn <- struct{}{} // the windows of earlier POSTs end before this one
	defer func() { <-c.turn }()
	s := c.wait(ctx) // an earlier POST may have timed out during a pause
	for _, m := range messages {
		op := wsframe.Text
		if m.GetBinary() {
			op = wsframe.Binary
		}
		taken, _ := c.core.Deliver(&c.server.settings().conns, op, m.GetData())
		s = c.wait(ctx)
		if !taken {
			return status(max(s, http.StatusRequestTimeout)) // never 200, even if the pause has just ended
		}
	}
	return status(s)
}

// beginPost counts a POST and returns 200, or returns the status of its rejection.
func (c *Conn) beginPost() int {
	c.core.Mu.Lock()
	defer c.core.Mu.Unlock()
	switch {
	case c.core.Intake() >= duplex.Remainder:
		return http.StatusGone
	case c.posts >= maxPosts:
		return http.StatusTooManyRequests
	}
	c.posts++
	return http.StatusOK
}

func (c *Conn) endPost() {
	c.core.Mu.Lock()
	c.posts--
	if c.move != nil {
		c.move.restartTimer()
	}
	c.core.Mu.Unlock()
	c.notifyClosed()
}

// wait waits until the session is not paused. It returns the status of a POST that ends now.
func (c *Conn) wait(ctx context.Context) int {
	for {
		c.core.Mu.Lock()
		parked, refused := c.core.Park(), c.core.Intake() >= duplex.Refused
		c.core.Mu.Unlock()
		switch {
		case refused:
			return http.StatusGone
		case !parked:
			return http.StatusOK
		}
		select {
		case <-c.nudged:
		case <-ctx.Done():
			return http.StatusRequestTimeout
		}
	}
}
