// Package limits has the sizes on which all parts of the path of a message must agree, in
// bytes. docs/limits.md lists them with the limits of single parts.
package limits

const (
	// Request is the maximum size of a gRPC message, and so of everything that one call can
	// publish.
	Request = 16 << 20
	// Payload is the maximum size of one payload. The rest of a request is left for what travels
	// with it, at most a page of a history.
	Payload = 15_000_000
	// LargeFrame is the size above which frames use a separate room of one Request in the queues
	// of a client. Few such frames would fill a queue that is sized for usual ones.
	LargeFrame = 64 << 10
)
