package meshcall

import (
	"context"
	"crypto/sha256"

	"google.golang.org/grpc/metadata"
)

const namespaceName = "skein-namespace-bin"

// digestSize is the number of bytes that stand for a handler, whose URL can contain a password.
const digestSize = 8

func digest(handler string) string {
	sum := sha256.Sum256([]byte(handler))
	return string(sum[:digestSize])
}

// InNamespace returns the context of a join in a namespace. A router that does not know this
// namespace yet would otherwise let the handler of a wider one decide.
func InNamespace(ctx context.Context, topics, handler string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, namespaceName, digest(handler)+topics)
}

// Namespace is the namespace of a join at its edge.
type Namespace struct {
	Topics  string
	handler string // digest
}

// NamespaceOf returns the namespace of an incoming call. Edges of earlier releases send none.
func NamespaceOf(ctx context.Context) (n Namespace, sent bool) {
	values := metadata.ValueFromIncomingContext(ctx, namespaceName)
	if len(values) == 0 || len(values[0]) < digestSize {
		return n, false
	}
	return Namespace{Topics: values[0][digestSize:], handler: values[0][:digestSize]}, true
}

// Calls reports whether n has this handler.
func (n Namespace) Calls(handler string) bool { return n.handler == digest(handler) }
