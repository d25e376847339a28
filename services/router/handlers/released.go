// Package handlers keeps the released names of services/router/internal/handlers.
package handlers

import (
	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/pkg/namespace"
	"github.com/skein-mesh/skein/pkg/telemetry"
	"github.com/skein-mesh/skein/services/router/internal/handlers"
)

// Limits of calls and of their responses.
const (
	DefaultCalls = handlers.DefaultCalls
	MaxResponse  = handlers.MaxResponse
	MaxPayload   = handlers.MaxPayload
	MaxEvents    = handlers.MaxEvents
	MaxStatus    = handlers.MaxStatus
	MaxName      = handlers.MaxName
	MaxReason    = handlers.MaxReason
)

type (
	// Config configures a proxy.
	Config = handlers.Config
	// Deps are the dependencies of a proxy.
	Deps = handlers.Deps
	// Proxy implements skein.handler.v1 by calling backends.
	Proxy = handlers.Proxy
	// Routes says which backend receives a call.
	Routes = handlers.Routes
)

// New returns a proxy.
func New(cfg Config, deps Deps) (*Proxy, error) { return handlers.New(cfg, deps) }

// NewRoutes returns the routes of a valid configuration.
func NewRoutes(cfg Config, topics *namespace.Set, previous *Routes) (*Routes, error) {
	return handlers.NewRoutes(cfg, topics, previous)
}

// Dial returns the function that connects a proxy to a backend.
func Dial(tel *telemetry.Telemetry, extra ...grpc.DialOption) func(target string) (*grpc.ClientConn, error) {
	return handlers.Dial(tel, extra...)
}
