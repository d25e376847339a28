package grpccall

import (
	"context"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/skein-mesh/skein/internal/limits"
)

// This file charges a request by its items. An empty message of a batch has two or three bytes, but needs a structure,
// an error and a part of the response.

// The least sizes with which an item counts, in bytes. Like a byte of a request, it needs up to four times as much.
const (
	activeItem  = 1024 // The router works on at most [limits.List] items of a request at a time.
	waitingItem = 64   // Any other item needs only its position and its result.
)

// decodedItem is the memory of an empty item after decoding, in bytes.
const decodedItem = 256

// CoverItems waits until the claim also covers a request with that many items. Meanwhile the request occupies
// buffered bytes. Errors have a gRPC status.
func (c *Claim) CoverItems(ctx context.Context, items int, buffered int64) error {
	size := max(min(items, limits.List)*activeItem, items*waitingItem)
	return c.Grow(ctx, int64(min(size, limits.Request)), buffered)
}

// CoverLists is [Claim.CoverItems] for the lists in a decoded request that arrived with size bytes. It leaves the calls
// between services alone, whose lists grow with the fleet.
func (c *Claim) CoverLists(ctx context.Context, request any, size int) error {
	decoded, ok := request.(protoreflect.ProtoMessage)
	if !ok {
		return nil
	}
	m := decoded.ProtoReflect()
	if !isAPI(m.Descriptor()) {
		return nil
	}

	items := 0
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		if field := fields.Get(i); field.IsList() { // only the outermost message has lists
			items += m.Get(field).List().Len()
		}
	}
	return c.CoverItems(ctx, items, int64(size+items*decodedItem))
}

// isAPI reports whether a message belongs to the API of backends.
func isAPI(message protoreflect.MessageDescriptor) bool {
	name := message.ParentFile().Package()
	return name == "skein.router.v1" || name == "skein.presence.v1"
}
