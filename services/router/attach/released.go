// Package attach keeps the released names of services/router/internal/attach.
package attach

import (
	"log/slog"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/exchange"
	"github.com/skein-mesh/skein/services/router/internal/attach"
)

// DefaultQueueBytes is the default limit for the queue to one edge.
const DefaultQueueBytes = attach.DefaultQueueBytes

// Errors of [Server.Call].
var (
	ErrNotAttached = attach.ErrNotAttached
	ErrBusy        = attach.ErrBusy
	ErrLeaving     = attach.ErrLeaving
	ErrLost        = attach.ErrLost
	ErrUnknown     = attach.ErrUnknown
)

// Server serves the Attach method of MeshService.
type Server = attach.Server

// New returns a server for edges.
func New(x *exchange.Exchange, hello *meshv1.Hello, queueBytes int, log *slog.Logger) *Server {
	return attach.New(x, hello, queueBytes, log)
}
