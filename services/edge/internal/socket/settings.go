package socket

import (
	"github.com/skein-mesh/skein/services/edge/internal/backlog"
	"github.com/skein-mesh/skein/services/edge/internal/live"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
)

// Settings are the options of a server that can change while it runs. They are immutable.
type Settings struct {
	conns      transport.DuplexSettings
	sendBuffer int
	mounts     []MountConfig // in the order of [Options.Mounts]
}

// SendQueueBytes returns the size that a send queue may reach at the moment. Other transports have the same limits.
func (s *Settings) SendQueueBytes() int { return s.conns.Backlog.Most() }

// NewSettings returns settings for s, with the options of each of its mounts. Of the limits, it
// uses OutboxBytes and SendBuffer. They have no effect yet: see [Server.Follow].
func (s *Server) NewSettings(limits Limits, mounts []MountConfig) *Settings {
	limits = limits.withDefaults()
	settings := &Settings{
		conns: transport.DuplexSettings{
			Backlog: backlog.Limits{Bytes: int(limits.OutboxBytes), Now: s.now, Scarce: s.opts.Scarce}, Log: s.opts.Log,
		},
		sendBuffer: int(limits.SendBuffer),
	}
	for _, m := range mounts {
		settings.mounts = append(settings.mounts, m.withDefaults())
	}
	return settings
}

// Follow makes s read its settings from a value that can be replaced, in place of those in its
// options. Call it before Run.
func (s *Server) Follow(settings live.Value[Settings]) { s.settings = settings }
