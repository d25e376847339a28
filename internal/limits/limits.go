// Package limits has the sizes on which all parts of the path of a message must agree, in
// bytes. docs/limits.md lists them with the limits of single parts.
package limits

import "errors"

// ErrHandler means that a join or a push is above a limit of the application, such as that of its body parser.
var ErrHandler = errors.New("too large for the handler")

const (
	// Request is the maximum size of a gRPC message, and so of everything that one call can
	// publish.
	Request = 16 << 20
	// Window is the part of a gRPC stream that a receiver buffers before it reads.
	Window = 1 << 20
	// Payload is the maximum size of one payload. The rest of a request is left for what travels
	// with it, at most a page of a history.
	Payload = 15_000_000
	// LargeFrame is the size above which frames use a separate room of one Request in the queues
	// of a client. Few such frames would fill a queue that is sized for usual ones.
	LargeFrame = 64 << 10
	// Text is the size above which a string in a request to the API is not decoded, unless it
	// is a payload. Each field has its own, much lower limit.
	Text = 64 << 10
)

// Numbers of elements.
const (
	// List is the maximum length of each list in a request to the API.
	List = 1000
	// Elements is the maximum number of list elements and nested messages in other requests, and
	// in the response of a handler. Their receivers have lower limits for each list.
	Elements = 16 << 10
)
