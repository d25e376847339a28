package client

import (
	"context"
	"errors"
	"fmt"
	"slices"

	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// Limits of one PublishBatch call. More messages are sent in several calls.
const (
	maxBatch      = 1000
	maxBatchBytes = 4 << 20
)

// Receipt is the result of a published message.
type Receipt struct {
	Owner   string // id of the router that ordered it
	Cursor  string // position of the message in the history of its topic; "" if it has none
	Warning string // why probably no client receives the message, such as a topic without a namespace
}

// Publish sends a message to all subscribers of a topic. It returns when the owner of the
// topic has accepted the message. [Message] describes the types of payload. If the fleet
// is overloaded, Publish tries again until the deadline.
func (c *Client) Publish(ctx context.Context, topic, event string, payload any) (Receipt, error) {
	return c.PublishMessage(ctx, Message{Topic: topic, Event: event, Payload: payload})
}

// PublishMessage does the same as [Client.Publish]. If the message has an idempotency key,
// PublishMessage also tries again if the message may already have been published.
func (c *Client) PublishMessage(ctx context.Context, message Message) (Receipt, error) {
	ctx, cancel := c.bounded(ctx)
	defer cancel()
	m, err := message.encode()
	if err != nil {
		return Receipt{}, failed(m, err)
	}
	once := c.publish
	if c.batcher != nil {
		once = c.batcher.publish
	}
	for tries := 1; ; tries++ {
		receipt, err := once(ctx, m)
		if err == nil {
			return receipt, nil
		}
		if !c.again(m, err) || !pause(ctx, tries) {
			return Receipt{}, failed(m, err)
		}
	}
}

// repeatable reports whether a message that may have been published can be sent again.
func (c *Client) repeatable(m *routerv1.PublishRequest) bool {
	return c.options.AllowDuplicates || m.GetIdempotencyKey() != ""
}

// again reports whether to repeat the publish of m that failed with err.
func (c *Client) again(m *routerv1.PublishRequest, err error) bool {
	switch status.Code(err) { //nolint:exhaustive // the other errors are permanent
	case codes.ResourceExhausted:
		return true
	case codes.Unavailable: // of one message of a batch, or of all routers
		return c.repeatable(m) || !errors.Is(err, ErrUncertain)
	}
	return false
}

func (c *Client) publish(ctx context.Context, m *routerv1.PublishRequest) (Receipt, error) {
	resp, err := call(ctx, c, c.repeatable(m), router.Publish, m)
	return Receipt{resp.GetOwner(), resp.GetCursor(), resp.GetWarning()}, err
}

// fits returns an error if a message is too large for any router.
func fits(m *routerv1.PublishRequest) error {
	if size := proto.Size(m); size > maxMessageSize/2 {
		return fmt.Errorf("the message has %d bytes; the maximum is %d", size, maxMessageSize/2)
	}
	return nil
}

func failed(m *routerv1.PublishRequest, err error) error {
	return fmt.Errorf("publish %q on %q: %w", m.GetEvent(), m.GetTopic(), err)
}

// Result is the result of one message of a batch.
type Result struct {
	Receipt

	Err error // nil if the message was accepted
}

// PublishBatch sends several messages in as few calls as possible. Messages of the same
// topic keep their order. There is one result for each message. The error is nil if all
// messages were accepted. Otherwise, it contains the number of failed messages and wraps
// the first errors. PublishBatch does not repeat single messages of a call, because later
// messages may already have been published.
func (c *Client) PublishBatch(ctx context.Context, messages []Message) ([]Result, error) {
	ctx, cancel := c.bounded(ctx)
	defer cancel()
	results := make([]Result, len(messages))
	var batch []*routerv1.PublishRequest
	var indexes []int // indexes in results of the messages in batch
	bytes := 0
	send := func() {
		for i, r := range c.publishAll(ctx, batch) {
			results[indexes[i]] = r
		}
		batch, indexes, bytes = nil, nil, 0
	}
	for i, m := range messages {
		encoded, err := m.encode()
		if err != nil {
			results[i].Err = failed(encoded, err)
			continue
		}
		size := proto.Size(encoded)
		if len(batch) == maxBatch || len(batch) > 0 && bytes+size > maxBatchBytes {
			send()
		}
		batch, indexes, bytes = append(batch, encoded), append(indexes, i), bytes+size
	}
	if len(batch) > 0 {
		send()
	}
	return results, sum(results)
}

// shownErrors is the maximum number of errors that the error of a batch wraps.
const shownErrors = 3

func sum(results []Result) error {
	var errs []error
	count := 0
	for _, r := range results {
		if r.Err == nil {
			continue
		}
		if count++; count <= shownErrors {
			errs = append(errs, r.Err)
		}
	}
	if count == 0 {
		return nil
	}
	return fmt.Errorf("%d of %d messages were not published: %w", count, len(results), errors.Join(errs...))
}

// publishAll sends all messages in one call. It repeats the call if no message can arrive
// twice.
func (c *Client) publishAll(ctx context.Context, messages []*routerv1.PublishRequest) []Result {
	repeat := !slices.ContainsFunc(messages, func(m *routerv1.PublishRequest) bool { return !c.repeatable(m) })
	resp, err := call(ctx, c, repeat, router.PublishBatch, &routerv1.PublishBatchRequest{Messages: messages})
	if err == nil && len(resp.GetResults()) != len(messages) {
		err = fmt.Errorf("the router returned %d results for %d messages (%w)", len(resp.GetResults()), len(messages), ErrUncertain)
	}
	results := make([]Result, len(messages))
	for i, m := range messages {
		if err != nil {
			results[i].Err = failed(m, err)
			continue
		}
		r := resp.GetResults()[i]
		results[i].Receipt = Receipt{r.GetOwner(), r.GetCursor(), r.GetWarning()}
		if err := statusOf(r.GetError()).Err(); err != nil {
			results[i].Err = failed(m, conclude(err, uncertain(err)))
		}
	}
	return results
}

func statusOf(e *routerv1.PublishError) *status.Status {
	return status.FromProto(&spb.Status{Code: e.GetCode(), Message: e.GetMessage(), Details: e.GetDetails()})
}
