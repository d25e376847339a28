package client

import (
	"context"
	"fmt"

	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// HistoryQuery selects messages from the history of a topic.
type HistoryQuery struct {
	Topic string
	Since string // cursor after which the messages begin; "" selects the latest messages
	Limit int    // maximum number of messages, 1 to 1000; 0 means 100
}

// History is a part of the history of a topic.
type History struct {
	Messages []Message // in their order

	// Recovered is false if messages after the cursor are lost, because the history does
	// not have them any more. Messages is then empty. Reload the state of the topic, and
	// continue with Cursor.
	Recovered bool

	Cursor string // of the last message, or the latest cursor if there is none; the next HistoryQuery or Subscription continues there
	More   bool   // there are further messages after Cursor
}

// History returns messages of a topic whose namespace has a history. Like [Client.Publish],
// it tries again until the deadline if no router has the history now.
func (c *Client) History(ctx context.Context, q HistoryQuery) (History, error) {
	if q.Limit < 0 {
		return History{}, fmt.Errorf("history of %q: the limit must not be negative, got %d", q.Topic, q.Limit)
	}

	resp, err := call(ctx, c, idempotent, router.History, &routerv1.HistoryRequest{Topic: q.Topic, Since: q.Since, PageSize: uint32(q.Limit)}) //nolint:gosec // routers reject large values
	if err != nil {
		return History{}, fmt.Errorf("history of %q: %w", q.Topic, err)
	}

	h := History{Recovered: resp.GetRecovered(), Cursor: resp.GetCursor(), More: resp.GetMore()}
	for _, m := range resp.GetMessages() {
		h.Messages = append(h.Messages, decode(m))
	}
	return h, nil
}
