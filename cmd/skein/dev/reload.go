package dev

import (
	"context"
	"io"
	"os"

	"github.com/skein-mesh/skein/internal/reload"
	"github.com/skein-mesh/skein/pkg/conf"
	"github.com/skein-mesh/skein/pkg/lifecycle"
	"github.com/skein-mesh/skein/pkg/telemetry"
	"github.com/skein-mesh/skein/services/edge"
	"github.com/skein-mesh/skein/services/presence"
	"github.com/skein-mesh/skein/services/router"
)

// Reloading is a fleet that can read its configuration again.
type Reloading struct {
	cfg      Config
	reloader *reload.Reloader[Config]
}

// Load reads a configuration, with the errors of [conf.Load].
func Load(src conf.Source) (*Reloading, error) {
	reloader, cfg, err := reload.Load(Default, src, func(c Config) reload.Own { return reload.Own{Loaded: c.Loaded, Config: c.Config} })
	if err != nil {
		return nil, err
	}
	return &Reloading{cfg, reloader}, nil
}

// Run is the function [Run], and reloads for each signal and for changed files.
func (f *Reloading) Run(ctx context.Context, hangups <-chan os.Signal, out, stderr io.Writer) error {
	return run(ctx, &f.cfg, out, stderr, func(tel *telemetry.Telemetry, s services) (lifecycle.Component, error) {
		err := f.reloader.Attach(tel,
			reload.Part(s.presence, func(c Config) presence.Config { return c.presence() }),
			reload.Part(s.router, func(c Config) router.Config { return c.router() }),
			reload.Part(s.edge, func(c Config) edge.Config { return c.edge() }), // last, because it ends channels
		)
		return lifecycle.Func(func(ctx context.Context) error { return f.reloader.Run(ctx, hangups) }), err
	})
}
