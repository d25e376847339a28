// Package callout keeps the released names of services/edge/internal/callout.
package callout

import "github.com/skein-mesh/skein/services/edge/internal/callout"

// Default limits.
const (
	DefaultCalls     = callout.DefaultCalls
	DefaultWaitBytes = callout.DefaultWaitBytes
)

// Parts of a request that handlers can receive.
const (
	PeerData            = callout.PeerData
	XHeaders            = callout.XHeaders
	URI                 = callout.URI
	UserAgent           = callout.UserAgent
	TraceContextHeaders = callout.TraceContextHeaders
	SecWebSocketHeaders = callout.SecWebSocketHeaders
	AuthToken           = callout.AuthToken
)

type (
	// Callout calls handlers.
	Callout = callout.Callout
	// Config configures a callout.
	Config = callout.Config
	// ConnectResponse is the decision of a handler about a connection.
	ConnectResponse = callout.ConnectResponse
	// Deps are the dependencies of a callout.
	Deps = callout.Deps
	// Routers lists the routers.
	Routers = callout.Routers
)

// New returns a callout.
func New(cfg Config, deps Deps) (*Callout, error) { return callout.New(cfg, deps) }

// Parts returns the names of all parts of a request.
func Parts() []string { return callout.Parts() }
