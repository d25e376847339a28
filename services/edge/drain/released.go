// Package drain forwards the released names of services/edge/internal/drain, which closes
// connections so that their clients reconnect to another edge.
package drain

import "github.com/skein-mesh/skein/services/edge/internal/drain"

type (
	// Config configures a drain.
	Config = drain.Config
	// Deps are the dependencies of a drain.
	Deps = drain.Deps
	// Conn is the connection of a client.
	Conn = drain.Conn
	// Cause is the reason of a drain.
	Cause = drain.Cause
	// Drain drains one edge.
	Drain = drain.Drain
)

// The causes.
const (
	Stop    = drain.Stop
	Request = drain.Request
	Order   = drain.Order
)

// Header is required for a GET that starts a drain.
const Header = drain.Header

// New returns the drain of a serving edge. cfg must be valid.
func New(cfg Config, deps Deps) (*Drain, error) { return drain.New(cfg, deps) }
