// Package dev runs a whole fleet in one process: one edge, one router and one
// presence instance, which talk over in-memory connections. Only the public
// port is open, unless flags enable the APIs.
//
// Deprecated: Start the command skein dev, or run it with package cli.
package dev

import (
	"context"
	"io"

	"github.com/skein-mesh/skein/cmd/skein/internal/server"
	"github.com/skein-mesh/skein/pkg/conf"
)

// Config of a fleet in one process.
type Config = server.Config

// Reloading is a fleet that can read its configuration again.
type Reloading = server.Reloading

// Default opens only the public port, and logs only warnings and errors.
func Default() Config { return server.Default() }

// Run serves until ctx ends. It writes the banner to out when all services are ready.
func Run(ctx context.Context, cfg *Config, out, stderr io.Writer) error {
	return server.Run(ctx, cfg, out, stderr)
}

// Load reads a configuration, with the errors of [conf.Load].
func Load(src conf.Source) (*Reloading, error) { return server.Load(src) }
