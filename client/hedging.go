package client

import (
	"context"
	"time"
)

// Pings reveal a frozen router only after twelve seconds, and never if a proxy responds to them. So a call that is
// idempotent does not wait for them. Its earlier attempts continue, because they may only be slow.
const (
	hedgeTime = 4 * time.Second // without a response, until the next attempt begins
	maxOpen   = 5               // attempts of one call at the same time
)

// outcome is the result of an attempt.
type outcome[Resp any] struct {
	resp      Resp
	err       error
	at        uint64 // the router, as in Client.current
	uncertain bool   // it may have executed the call
}

// hedging makes the attempts of one call.
//
// An attempt is open from its start until next or end has taken its outcome. At most maxOpen are open, so none of
// them ever waits to report its outcome. Only the caller's goroutine changes the fields.
type hedging[Resp any] struct {
	client *Client
	safe   bool // several attempts may run at the same time
	try    func(ctx context.Context, at uint64) outcome[Resp]

	open     int
	outcomes chan outcome[Resp] // has room for all open attempts
	cancels  []context.CancelFunc
}

// next begins an attempt at the current router, and returns the next outcome of any attempt.
func (h *hedging[Resp]) next(ctx context.Context) outcome[Resp] {
	if !h.safe {
		return h.try(ctx, h.client.current.Load())
	}

	if h.outcomes == nil {
		h.outcomes = make(chan outcome[Resp], maxOpen)
	}
	for {
		var silence <-chan time.Time
		at := h.client.current.Load()
		if h.open < maxOpen {
			h.begin(ctx, at)
			silence = time.After(hedgeTime)
		}

		select {
		case o := <-h.outcomes:
			h.open--
			return o
		case <-silence:
			h.client.failover(at)
		}
	}
}

func (h *hedging[Resp]) begin(ctx context.Context, at uint64) {
	ctx, cancel := context.WithCancel(ctx)
	h.cancels = append(h.cancels, cancel)
	h.open++

	go func() {
		defer cancel()
		h.outcomes <- h.try(ctx, at)
	}()
}

// end cancels the open attempts, and waits for them.
func (h *hedging[Resp]) end() {
	for _, cancel := range h.cancels {
		cancel()
	}
	for ; h.open > 0; h.open-- {
		<-h.outcomes
	}
}
