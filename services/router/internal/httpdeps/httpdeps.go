// Package httpdeps declares what a router gives to its HTTP API, whose own package is frozen.
package httpdeps

import (
	"github.com/skein-mesh/skein/internal/compat"
	"github.com/skein-mesh/skein/internal/intake"
	"github.com/skein-mesh/skein/internal/steps"
	presencev1 "github.com/skein-mesh/skein/proto/gen/skein/presence/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// Services are called by the API.
type Services struct {
	Router   routerv1.RouterServiceServer
	Presence presencev1.PresenceServiceServer

	Steps         *steps.Recent        // counts the requests that fail; may be nil
	Requests      *intake.Budget       // shared with gRPC; nil for no limit
	Compatibility *func() compat.Level // may be nil; a pointer keeps the type comparable
	LocalOnly     bool                 // without API keys, requests that a proxy has forwarded are refused
}
