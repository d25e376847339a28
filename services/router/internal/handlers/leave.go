package handlers

import (
	"context"
	"errors"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

// leave forwards a leave, unless the backend has shown that it does not implement this optional call.
func (c call) leave(ctx context.Context) error {
	resp := &handlerv1.LeaveResponse{}
	if c.target != "" {
		if b := c.backends.configured(c.target); b.leaves.skips(c.topics) {
			c.metrics.count(ctx, c.kind.Label, b.target, skipped)
			c.edge.Response = resp
			return nil
		}
	}
	return c.forward(ctx, resp)
}

// attemptLeave makes one attempt of a leave, for which a missing route is no failure.
func (f *flight) attemptLeave(ctx context.Context) error {
	if f.backend.leaves.skips(f.topics) { // other leaves have shown this while the call was queued
		return errSkipped
	}

	err := f.conn.Do(ctx, &f.request)
	missing := f.backend.leaves.record(f.topics, err)
	if missing {
		return nil
	}
	return err
}

// errSkipped ends a call that has waited for a route that does not exist.
var errSkipped = errors.New("the backend has no route for the call")

const (
	missesToSkip = 10               // responses with 404 in a row
	skipTime     = time.Minute      // after which the route is tried again
	foundTime    = 10 * time.Minute // after a success, in which 404 is about a room and not about the route
)

// missingRoute learns for which namespaces a backend does not implement leaves, so that they take none of its
// capacity. After missesToSkip misses, and foundTime without a success, the leaves of a namespace are skipped. They are
// tried again skipTime after the latest miss, because a deployment may add the route. The zero value is ready.
type missingRoute struct {
	mu       sync.Mutex // guards byTopics
	byTopics map[string]misses
}

// misses is the state of one namespace. A miss is a response with 404 or UNIMPLEMENTED.
type misses struct {
	inARow int
	latest time.Time // of the latest miss
	found  time.Time // of the latest success
}

// skips reports whether calls of a namespace should not be sent now.
func (m *missingRoute) skips(topics string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()

	known := m.byTopics[topics]
	return known.inARow >= missesToSkip && time.Since(known.latest) < skipTime && time.Since(known.found) >= foundTime
}

// record notes the result of a call, and reports whether it was a miss.
func (m *missingRoute) record(topics string, err error) bool {
	m.mu.Lock()
	defer m.mu.Unlock()

	known := m.byTopics[topics]
	missing := status.Code(err) == codes.Unimplemented
	if missing {
		known.inARow++
		known.latest = time.Now()
	} else if err == nil {
		known = misses{found: time.Now()}
	}

	if m.byTopics == nil {
		m.byTopics = map[string]misses{}
	}
	m.byTopics[topics] = known
	return missing
}
