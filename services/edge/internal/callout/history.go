package callout

import (
	"time"

	"github.com/skein-mesh/skein/internal/callstream"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// Limits for reads of histories.
const (
	historyCalls = 64
	// historyTimeout is longer than the time for which a router waits for the owner of a
	// topic.
	historyTimeout = 6 * time.Second
	// historyMethod names the calls that a router serves without a handler.
	historyMethod = callstream.HistoryLabel
)

// ReadHistory reads a part of the history of a topic. done is called once, from any
// goroutine, with [channel.ErrNoHistory] or an error of [session.Backend] if the call failed.
// trace is the context of a span, or nil.
func (c *Callout) ReadHistory(trace []byte, req *meshv1.ReadHistoryRequest, done func(*meshv1.ReadHistoryResponse, error)) {
	o := callSpec{
		Kind: callstream.History, topic: req.GetTopic(), pool: c.histories, cost: overhead, trace: trace,
		timeout: historyTimeout, patience: historyTimeout,
	}

	call := &callstream.Call{Request: req, Response: &meshv1.ReadHistoryResponse{}}
	c.send(o, call, func(err error) {
		if err != nil {
			done(nil, err)
			return
		}
		resp, _ := call.Response.(*meshv1.ReadHistoryResponse)
		done(resp, nil)
	})
}
