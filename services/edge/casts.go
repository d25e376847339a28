package edge

import (
	"github.com/skein-mesh/skein/pkg/token"
	"github.com/skein-mesh/skein/services/edge/callout"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
	"github.com/skein-mesh/skein/services/edge/internal/sse"
	"github.com/skein-mesh/skein/services/edge/replay"
	"github.com/skein-mesh/skein/services/edge/session"
	"github.com/skein-mesh/skein/services/edge/transport"
)

// A released interface cannot grow, so the parts of an edge look for these methods at run time.
var (
	_ protocol.Recorder        = traces{}
	_ protocol.TracedHistories = (*replay.Reader)(nil)
	_ replay.TracedSource      = (*callout.Callout)(nil)
	_ session.PacedConn        = transport.Outbox(nil)
	_ session.RevocableTokens  = (*token.Verifier)(nil)
	_ session.Watcher          = (*session.Channel)(nil)
	_ sse.Expiring             = (*session.Session)(nil)
	_ transport.Attacher       = (*sse.Stream)(nil)
	_ transport.EndHandler     = (*session.Session)(nil)
	_ transport.EndHandler     = (*sse.Stream)(nil)
)
