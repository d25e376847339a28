// Package joincall has what an edge adds to a call of ChannelHandler.Join: the namespace in which it
// has found the topic. A router that does not know this namespace yet would otherwise let the
// handler of a wider one decide. It travels as gRPC metadata, which routers never pass on.
package joincall

import (
	"context"
	"crypto/sha256"

	"google.golang.org/grpc/metadata"
)

const name = "skein-namespace-bin"

// digestSize is the number of bytes that stand for a handler, whose URL can contain a password.
const digestSize = 8

func digest(handler string) string {
	sum := sha256.Sum256([]byte(handler))
	return string(sum[:digestSize])
}

// In returns the context of a join in a namespace.
func In(ctx context.Context, topics, handler string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, name, digest(handler)+topics)
}

// Namespace is the namespace of a join at its edge.
type Namespace struct {
	Topics  string
	handler string // digest
}

// Of returns the namespace of an incoming call. Edges of earlier releases send none.
func Of(ctx context.Context) (n Namespace, sent bool) {
	values := metadata.ValueFromIncomingContext(ctx, name)
	if len(values) == 0 || len(values[0]) < digestSize {
		return n, false
	}
	return Namespace{Topics: values[0][digestSize:], handler: values[0][:digestSize]}, true
}

// Calls reports whether n has this handler.
func (n Namespace) Calls(handler string) bool { return n.handler == digest(handler) }
