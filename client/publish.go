package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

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
	Warning string // why clients may miss the message, such as a topic without a namespace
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
	m, err := message.encode()
	if err != nil {
		return Receipt{}, failed(m, invalidError{err})
	}

	ctx, cancel := c.bounded(ctx, c.timeoutFor(m.GetIdempotencyKey() != ""))
	defer cancel()

	once := c.publish
	if c.batcher != nil {
		once = c.batcher.publish
	}

	maybeExecuted := false // by any attempt so far
	for tries := 1; ; tries++ {
		receipt, err := once(ctx, m)
		if err == nil {
			return receipt, nil
		}

		maybeExecuted = maybeExecuted || errors.Is(err, ErrUncertain)
		retry := c.again(m, err)
		if retry {
			retry = pause(ctx, tries)
		}
		if !retry {
			return Receipt{}, failed(m, conclude(withContextError(ctx, err), maybeExecuted))
		}
	}
}

// timeoutFor returns the default timeout of a publish with or without idempotency keys.
func (c *Client) timeoutFor(keyed bool) time.Duration {
	if keyed || c.options.AllowDuplicates {
		return failoverTimeout
	}
	return DefaultTimeout
}

// invalidError gives a message that the client rejects the status that a router would return.
type invalidError struct{ error }

// GRPCStatus is for [status.Code].
func (e invalidError) GRPCStatus() *status.Status {
	return status.New(codes.InvalidArgument, e.Error())
}

// Unwrap is for [errors.As].
func (e invalidError) Unwrap() error { return e.error }

// repeatable reports whether a message that may have been published can be sent again.
func (c *Client) repeatable(m *routerv1.PublishRequest) bool {
	return c.safetyOf(m) >= tolerated
}

// safetyOf returns the safety of a call that publishes these messages.
func (c *Client) safetyOf(messages ...*routerv1.PublishRequest) safety {
	lacksKey := func(m *routerv1.PublishRequest) bool { return m.GetIdempotencyKey() == "" }
	switch {
	case !slices.ContainsFunc(messages, lacksKey):
		return idempotent
	case c.options.AllowDuplicates:
		return tolerated
	}
	return atMostOnce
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
	resp, err := call(ctx, c, c.safetyOf(m), router.Publish, m)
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
// the first errors. If a router fails, PublishBatch sends the affected messages again if they
// have an idempotency key, unless a later message of the same topic was published.
func (c *Client) PublishBatch(ctx context.Context, messages []Message) ([]Result, error) {
	keyed := slices.ContainsFunc(messages, func(m Message) bool { return m.IdempotencyKey != "" })
	ctx, cancel := c.bounded(ctx, c.timeoutFor(keyed))
	defer cancel()

	results := make([]Result, len(messages))
	var batch []*routerv1.PublishRequest
	var indexes []int // indexes in results of the messages in batch
	bytes := 0
	send := func() {
		for i, r := range c.publishWithRetries(ctx, batch) {
			results[indexes[i]] = r
		}
		batch, indexes, bytes = nil, nil, 0
	}

	for i, m := range messages {
		encoded, err := m.encode()
		if err != nil {
			results[i].Err = failed(encoded, invalidError{err})
			continue
		}

		size := proto.Size(encoded)
		tooLarge := len(batch) > 0 && bytes+size > maxBatchBytes
		if len(batch) == maxBatch || tooLarge {
			send()
		}
		batch = append(batch, encoded)
		indexes = append(indexes, i)
		bytes += size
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
		count++
		if count <= shownErrors {
			errs = append(errs, r.Err)
		}
	}

	if count == 0 {
		return nil
	}
	return fmt.Errorf("%d of %d messages were not published: %w", count, len(results), errors.Join(errs...))
}

// publishWithRetries does the same as publishAll, and then retries the messages that [Client.unfinished] selects.
func (c *Client) publishWithRetries(ctx context.Context, messages []*routerv1.PublishRequest) []Result {
	results := c.publishAll(ctx, messages)
	for tries := 1; ; tries++ {
		indexes := c.unfinished(messages, results)
		if len(indexes) == 0 {
			return results
		}

		slept := pause(ctx, tries)
		if !slept {
			for _, i := range indexes {
				results[i].Err = withContextError(ctx, results[i].Err)
			}
			return results
		}

		rest := make([]*routerv1.PublishRequest, len(indexes))
		for i, index := range indexes {
			rest[i] = messages[index]
		}

		for i, r := range c.publishAll(ctx, rest) {
			if r.Err != nil {
				// A clean failure of this attempt does not undo an earlier one that may have published the message.
				r.Err = conclude(r.Err, errors.Is(results[indexes[i]].Err, ErrUncertain))
			}
			results[indexes[i]] = r
		}
	}
}

// unfinished returns the indexes of the messages that have met a failed router, and whose retry causes
// neither a duplicate nor another order within a topic.
func (c *Client) unfinished(messages []*routerv1.PublishRequest, results []Result) []int {
	if !slices.ContainsFunc(results, func(r Result) bool { return r.Err != nil }) {
		return nil
	}

	var indexes []int
	overtaken := map[string]bool{} // topics in which a later message may have been published
	for i, m := range slices.Backward(messages) {
		switch err := results[i].Err; {
		case status.Code(err) == codes.Unavailable && c.repeatable(m) && !overtaken[m.GetTopic()]:
			indexes = append(indexes, i)
		case err == nil || errors.Is(err, ErrUncertain):
			overtaken[m.GetTopic()] = true
		}
	}

	slices.Reverse(indexes)
	return indexes
}

// publishAll sends all messages in one call. It repeats the call if no message can arrive
// twice, or if the options allow duplicates.
func (c *Client) publishAll(ctx context.Context, messages []*routerv1.PublishRequest) []Result {
	request := &routerv1.PublishBatchRequest{Messages: messages}
	resp, err := call(ctx, c, c.safetyOf(messages...), router.PublishBatch, request)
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
			results[i].Err = failed(m, conclude(withContextError(ctx, err), uncertain(err)))
		}
	}
	return results
}

func statusOf(e *routerv1.PublishError) *status.Status {
	return status.FromProto(&spb.Status{Code: e.GetCode(), Message: e.GetMessage(), Details: e.GetDetails()})
}
