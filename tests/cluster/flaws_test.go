package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/namespace"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	"github.com/skein-mesh/skein/services/edge"
)

// flaw is how the edges of a group differ from good ones.
type flaw string

const (
	flawless         flaw = ""
	wrongOrigin      flaw = "wrong origin"
	missingNamespace flaw = "missing namespace"
	brokenJoins      flaw = "broken joins" // a bug that no option shows
	smallFrames      flaw = "small frames" // too small for visitors that talk
	shortIdle        flaw = "short idle timeout"
	lowRate          flaw = "low rate"     // throttles visitors that talk
	largeFrames      flaw = "large frames" // harms nobody
	noStreams        flaw = "no streams"   // harms only EventSource

	// These are faults of a build or of the network, which no option shows. They need the customers of a [shop].
	garbledReplies flaw = "garbled replies"
	lostBroadcasts flaw = "lost broadcasts"
	lostUser       flaw = "lost user"
	cutSockets     flaw = "cut sockets" // after 15 s
	deniedPushes   flaw = "denied pushes"
	badHeartbeats  flaw = "bad heartbeats" // the edge cannot read them, and closes the socket
	lostTenant     flaw = "lost tenant"    // the handler fails for two thirds of the customers
	littleMemory   flaw = "little memory"  // the edge is full with five clients
)

func (f flaw) harmless() bool { return f == flawless || f == largeFrames }
func (f flaw) closes() bool   { return f == smallFrames || f == shortIdle }

// configure changes the options of an edge, and returns what the edge reports about them.
func (f flaw) configure(cfg *edge.Config) reportedOptions {
	cfg.CheckOrigin = []string{appOrigin}
	good := describeOptions(cfg)

	switch f {
	case flawless, garbledReplies, lostBroadcasts, lostUser, cutSockets, badHeartbeats, lostTenant:
	case deniedPushes:
		cfg.Namespaces = slices.Clone(cfg.Namespaces)
		for i := range cfg.Namespaces {
			cfg.Namespaces[i].Push = namespace.PushDeny
		}
	case littleMemory:
		cfg.MaxConnections = 5
	case wrongOrigin:
		cfg.CheckOrigin = []string{"https://staging.example"}
	case missingNamespace, brokenJoins:
		cfg.Namespaces = []namespace.Namespace{{Topics: "feed:*", Join: namespace.JoinOpen, Push: namespace.PushRelay}}
		cfg.Namespaces[0].SetDefaults()
	case noStreams:
		cfg.SSE = false
	case smallFrames:
		cfg.MaxFrameSize = 1 << 10
	case shortIdle:
		cfg.IdleTimeout = 8 * time.Second
	case lowRate:
		cfg.PushesPerSecond = 1
	case largeFrames:
		cfg.MaxFrameSize *= 2
		cfg.MaxMessageSize *= 2
	}

	if f == brokenJoins || f == deniedPushes || f == littleMemory {
		return good
	}
	return describeOptions(cfg)
}

// reportedOptions takes the place of the reloader, which only the programs have.
type reportedOptions struct{ *adminv1.Configuration }

func describeOptions(cfg *edge.Config) reportedOptions {
	rules := conf.Rules(cfg, func(path string) string { return path })
	return reportedOptions{&adminv1.Configuration{Rules: rules, Values: conf.Public(cfg)}}
}

func (r reportedOptions) Describe() (*adminv1.Configuration, []*adminv1.Finding) {
	return r.Configuration, nil
}

func (reportedOptions) Reload(context.Context, string) *adminv1.ReloadResult {
	return &adminv1.ReloadResult{}
}
