package entrance

import (
	"context"
	"fmt"

	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/internal/namespace"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/services/router/history"
)

// Stored is what one request has added to the history of each topic.
type Stored map[string]amount

type amount struct {
	messages, bytes int
	warned          bool // one result for each topic is enough, and keeps the response small
}

// continued is a call that publishes one part of a longer request.
type continued interface {
	// Stored returns the same map for all parts of the request.
	Stored() Stored
}

// WarnOfOverflow returns an interceptor that warns a backend whose request pushes its own messages out of a history.
// Their idempotency keys then end early, so a late retry would publish them again, behind the later ones.
func WarnOfOverflow(topics func() *namespace.Set) grpc.UnaryServerInterceptor {
	return func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		resp, err := handle(ctx, req)
		if results, ok := resp.(batchResponse); ok && err == nil { // a single message that does not fit is rejected
			batch, _ := req.(batchRequest)
			warnInBatch(topics(), batch, results.GetResults())
		}
		return resp, err
	}
}

// warnInBatch warns of the first message for which a history has no room beside the earlier ones of its request.
func warnInBatch(topics *namespace.Set, batch batchRequest, results []*routerv1.PublishResult) {
	stored := Stored{}
	if part, ok := batch.(continued); ok {
		stored = part.Stored()
	}

	for i, result := range results {
		if result.GetCursor() == "" { // no history stores the message
			continue
		}

		m := batch.GetMessages()[i]
		sum := stored[m.GetTopic()]
		sum.messages++
		sum.bytes += sizeOf(m)
		if !sum.warned && result.Warning == nil { // the other warnings mean that clients miss the message
			result.Warning = overflow(topics, m.GetTopic(), sum)
			sum.warned = result.Warning != nil
		}
		stored[m.GetTopic()] = sum
	}
}

// sizeOf returns the bytes with which a message counts towards history.bytes.
func sizeOf(m *routerv1.PublishRequest) int {
	payload := len(m.GetPayload().GetJson()) + len(m.GetPayload().GetBinary())
	if m.GetPayload().GetKind() == nil {
		payload = len("{}")
	}
	return history.MessageOverhead + len(m.GetTopic()) + len(m.GetEvent()) + payload
}

// overflow returns the warning for a request that has stored so much in a topic, or nil if the history has room.
func overflow(topics *namespace.Set, topic string, stored amount) *string {
	const text = "the request exceeds the history of topic %.100q, which keeps %d %s, so clients cannot recover all " +
		"its messages, and a late retry can publish some twice; send less in one request, or raise history.%s"

	switch limits := topics.History(topic); {
	case limits == nil: // a reload has removed it meanwhile
		return nil
	case stored.messages > limits.Size:
		return new(fmt.Sprintf(text, topic, limits.Size, "messages", "size"))
	case stored.bytes > int(limits.Bytes):
		return new(fmt.Sprintf(text, topic, int(limits.Bytes), "bytes", "bytes"))
	}
	return nil
}
