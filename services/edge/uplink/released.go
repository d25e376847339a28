// Package uplink keeps the released names of services/edge/internal/uplink.
package uplink

import (
	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/edge/internal/uplink"
)

// Timeouts.
const (
	OwnerTimeout  = uplink.OwnerTimeout
	ViewTimeout   = uplink.ViewTimeout
	SweepInterval = uplink.SweepInterval
)

type (
	// Calls handles the calls of routers to this edge.
	Calls = uplink.Calls
	// Config configures an uplink.
	Config = uplink.Config
	// Deps are the dependencies of an uplink.
	Deps = uplink.Deps
	// Local receives the results of an uplink.
	Local = uplink.Local
	// Seeds provides the addresses of some routers for the first connection.
	Seeds = uplink.Seeds
	// Uplink manages the streams of an edge to all routers.
	Uplink = uplink.Uplink
)

// New returns an uplink.
func New(cfg Config, deps Deps) *Uplink { return uplink.New(cfg, deps) }

// Decode returns the broadcast of a router.
func Decode(b *meshv1.Broadcast) channel.Broadcast { return uplink.Decode(b) }
