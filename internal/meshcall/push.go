package meshcall

import (
	"context"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/skein-mesh/skein/pkg/channel"
)

const (
	// PublishTime is the maximum time for which a router waits for the outcomes of the publishes.
	PublishTime = 5 * time.Second
	// ExtraTime is how much later than the deadline of the handler that of a delegated call is.
	ExtraTime = PublishTime + time.Second
)

// Names of the metadata.
const (
	keyName    = "skein-push-key-bin"
	ownerName  = "skein-owner"
	failedName = "skein-failed"
)

// Delegate returns the context of a call whose broadcasts the router publishes. scopedKey is empty
// if the push has no key.
//
//	edge   ──▶ request with this context
//	edge   ◀── header, if the handler has responded and the publishes take longer
//	edge   ◀── response without broadcasts, and a [Receipt]
//
// If either side does not know this exchange, the response keeps its broadcasts, and the edge
// publishes them.
func Delegate(ctx context.Context, scopedKey string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, keyName, scopedKey)
}

// Delegated reports whether the edge that made a call used [Delegate].
func Delegated(ctx context.Context) (scopedKey string, ok bool) {
	if values := metadata.ValueFromIncomingContext(ctx, keyName); len(values) > 0 {
		return values[0], true
	}
	return "", false
}

// Keys are the keys of one broadcast of a response.
type Keys struct {
	Idempotency string // applies only if a history stores the broadcast; may be empty
	Latest      string // that the handler has named; may be empty
	Sender      string // id of the connection that pushed, which is the default of Latest
}

// Receipt is the outcome of the publishes of one response.
type Receipt struct {
	Owners []string // ids of the routers that have queued broadcasts which the sender may receive
	Failed error    // an error of package channel, if a broadcast was not published
}

// Trailer returns the metadata of r.
func (r Receipt) Trailer() metadata.MD {
	md := metadata.MD{ownerName: r.Owners}
	if r.Failed != nil {
		md.Set(failedName, r.Failed.Error())
	}
	return md
}

// ReceiptOf is the reverse of [Receipt.Trailer].
func ReceiptOf(trailer metadata.MD) Receipt {
	r := Receipt{Owners: trailer.Get(ownerName)}
	for _, text := range trailer.Get(failedName) {
		switch text {
		case channel.ErrOverloaded.Error():
			r.Failed = channel.ErrOverloaded
		case channel.ErrHistoryBytes.Error():
			r.Failed = channel.ErrHistoryBytes
		default: // a later version may have new errors
			r.Failed = channel.ErrUnavailable
		}
	}
	return r
}
