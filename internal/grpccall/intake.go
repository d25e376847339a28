package grpccall

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/limits"
)

// This file bounds the memory of the requests that a process receives from backends, over HTTP
// and gRPC together. A request claims its size before it is read, and waits while there is no room.

// Classes of requests, by their size in bytes.
const (
	small = 16 << 10 // These cost no more than their connection or goroutine, and never wait.
	// Requests up to MediumRequest have their own room, so that they do not wait behind large ones.
	MediumRequest = 256 << 10
)

// ReadPatience limits the time for which a request waits for room, and then the time in which it has to arrive.
const ReadPatience = 30 * time.Second

// Budget is the memory for requests. nil has no limit. All methods may be called concurrently.
type Budget struct {
	medium, large room
	window        int64 // bytes that gRPC buffers for a request that waits
}

// room is the part of a budget for one class of requests.
type room struct {
	admitted   *semaphore.Weighted // sizes of the requests in progress
	waiting    atomic.Int64        // bytes that waiting requests occupy already
	maxWaiting int64
}

// NewBudget returns the budget of a process with a memory limit, which is 0 if it is unknown. The share of
// admitted requests is small, because decoding and publishing copy each several times.
func NewBudget(memory uint64) *Budget {
	bytes := int64(cmp.Or(memory, 1<<30)) //nolint:gosec // the memory of a machine
	admitted := max(bytes/16, limits.Request)
	return &Budget{
		medium: room{admitted: semaphore.NewWeighted(admitted), maxWaiting: bytes / 4},
		large:  room{admitted: semaphore.NewWeighted(admitted), maxWaiting: bytes / 8},
		window: limits.Window,
	}
}

func (r *room) enter(ctx context.Context, size, buffered int64) error {
	admitted := r.admitted.TryAcquire(size)
	if admitted {
		return nil
	}

	waiting := r.waiting.Add(buffered)
	defer r.waiting.Add(-buffered)
	if waiting > r.maxWaiting {
		return errFull()
	}

	patient, cancel := context.WithTimeout(ctx, ReadPatience)
	defer cancel()
	err := r.admitted.Acquire(patient, size)
	if err != nil {
		return cmp.Or(status.FromContextError(ctx.Err()).Err(), errFull())
	}
	return nil
}

func errFull() error {
	const text = "the requests in progress fill the memory for requests; repeat this one later, or send fewer at a time"
	return NotPublished.Status(codes.ResourceExhausted, text).Err()
}

type strangerKey struct{}

var errStranger = status.Error(codes.Unauthenticated, "a request of this size needs an API key or a certificate")

// FromStranger marks the context of a caller without credentials. It can send only small requests,
// so that it takes no room from others.
func FromStranger(ctx context.Context) context.Context {
	return context.WithValue(ctx, strangerKey{}, true)
}

// Claim is the share of one request in a budget. It must not be used concurrently.
type Claim struct {
	Of *Budget

	room *room // nil while the claim is empty
	size int64
}

// Grow waits until the claim covers size bytes, at most [limits.Request]. Meanwhile the request
// occupies buffered bytes. Errors have a gRPC status.
func (c *Claim) Grow(ctx context.Context, size, buffered int64) error {
	switch {
	case size <= max(small, c.size):
		return nil
	case ctx.Value(strangerKey{}) != nil:
		return errStranger
	case c.Of == nil:
		return nil
	}

	c.Release() // otherwise requests could wait for each other
	r := &c.Of.large
	if size <= MediumRequest {
		r = &c.Of.medium
	}

	if err := r.enter(ctx, size, buffered); err != nil {
		return err
	}
	c.room, c.size = r, size
	return nil
}

// Empty reports whether the claim takes no room.
func (c *Claim) Empty() bool { return c.room == nil }

// Release empties the claim.
func (c *Claim) Release() {
	if c.room != nil {
		c.room.admitted.Release(c.size)
		c.room, c.size = nil, 0
	}
}
