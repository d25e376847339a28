package longpoll

import (
	"context"
	"net/http"
	"sync/atomic"

	"github.com/skein-mesh/skein/pkg/wsframe"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
)

// maxPosts is the maximum number of concurrent POSTs of one session. phoenix.js sends
// one at a time.
const maxPosts = 4

// The body of a POST stays in memory while it waits. Bodies above smallPost share a budget.
const (
	smallPost        = 16 << 10
	waitingPostBytes = 16 << 20
)

// publish passes the messages of a POST to the handler, in order. It waits while the handler has paused,
// for at most the window. After the window, or if the client has disconnected, the handler
// receives the remaining messages in spite of its pause, as far as it takes them.
//
// If the server has no memory for the wait, the POST ends at once. Its status is 429 if messages remain, which are
// dropped, although the handler may have received the earlier ones.
func (c *Conn) publish(ctx context.Context, messages []*meshv1.PollMessage) *meshv1.PollResponse {
	admission := c.beginPost()
	if admission != http.StatusOK {
		return status(admission)
	}
	defer c.endPost()

	ctx, cancel := context.WithTimeout(ctx, c.server.opts.Limits.Window)
	defer cancel()

	room := postRoom{all: &c.server.postBytes, bytes: sizeOfPost(messages)}
	defer room.release()
	otherPostDelivers := len(c.readLock) > 0
	if otherPostDelivers {
		mayWait := room.take()
		if !mayWait {
			return status(http.StatusTooManyRequests)
		}
	}

	c.readLock <- struct{}{} // This needs no timeout, because the windows of earlier POSTs end first.
	defer func() { <-c.readLock }()

	lastWait := c.wait(ctx, &room) // an earlier POST may have timed out during a pause
	for _, m := range messages {
		// Only a lack of memory stops the loop here. After 408, it goes on, and after 410, Deliver takes nothing.
		if lastWait == http.StatusTooManyRequests {
			return status(lastWait)
		}

		op := wsframe.Text
		if m.GetBinary() {
			op = wsframe.Binary
		}
		taken, _ := c.core.Deliver(&c.server.settings().conns, op, m.GetData())
		lastWait = c.wait(ctx, &room)
		if !taken {
			// The message is lost, even if the pause has just ended. max turns 200 into 408, and keeps 410 and 429.
			return status(max(lastWait, http.StatusRequestTimeout))
		}
	}

	if lastWait == http.StatusTooManyRequests { // The handler has all messages, so the POST need not wait.
		lastWait = http.StatusOK
	}
	return status(lastWait)
}

func sizeOfPost(messages []*meshv1.PollMessage) (bytes int64) {
	const overhead = 64
	for _, m := range messages {
		bytes += overhead + int64(len(m.GetData()))
	}
	return bytes
}

// postRoom is the part of one POST in [waitingPostBytes]. A POST takes it only if it has to wait.
type postRoom struct {
	all   *atomic.Int64
	bytes int64
	taken bool
}

// take reports whether the POST may wait.
func (r *postRoom) take() bool {
	if r.taken || r.bytes <= smallPost {
		return true
	}

	r.taken = r.all.Add(r.bytes) <= waitingPostBytes
	if !r.taken {
		r.all.Add(-r.bytes)
	}
	return r.taken
}

func (r *postRoom) release() {
	if r.taken {
		r.all.Add(-r.bytes)
	}
}

// beginPost counts a POST and returns 200, or returns the status of its rejection.
func (c *Conn) beginPost() int {
	c.core.Mu.Lock()
	defer c.core.Mu.Unlock()
	switch {
	case c.core.Intake() >= transport.Remainder:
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

// wait waits until the session is not paused. It returns one of these statuses:
//
//	200  the handler is ready for the next message
//	408  the window has ended or the client has disconnected, and the pause continues
//	410  the session accepts no more messages
//	429  the session is paused, and [waitingPostBytes] has no room for this POST
func (c *Conn) wait(ctx context.Context, room *postRoom) int {
	for {
		c.core.Mu.Lock()
		parked := c.core.Park()
		refused := c.core.Intake() >= transport.Refused
		c.core.Mu.Unlock()

		switch {
		case refused:
			return http.StatusGone
		case !parked:
			return http.StatusOK
		}

		mayWait := room.take()
		if !mayWait {
			return http.StatusTooManyRequests
		}

		select {
		case <-c.nudged:
		case <-ctx.Done():
			return http.StatusRequestTimeout
		}
	}
}
