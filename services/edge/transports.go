package edge

import (
	"context"
	"net/http"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/pkg/lifecycle"
	"github.com/skein-mesh/skein/services/edge/internal/longpoll"
	"github.com/skein-mesh/skein/services/edge/internal/report"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
)

// httpTransport serves the clients of one mount with plain HTTP requests. Package socket
// owns the listener, and passes these requests on.
type httpTransport interface {
	transport.Server
	lifecycle.Component
	// Handler returns the handler of the requests.
	Handler(mount string) http.Handler
}

// transportKind describes an [httpTransport].
type transportKind struct {
	suffix string // follows the path of the mount
	create func(*mountServer, Mount) httpTransport
}

// httpTransports returns the transports of a mount, except WebSocket and server-sent events, which
// package socket serves itself. Package transport lists all of them.
func (m Mount) httpTransports() []transportKind {
	if m.WebSocketOnly {
		return nil
	}
	return []transportKind{{"/longpoll", (*mountServer).newLongPoll}}
}

func (p *mountServer) newLongPoll(m Mount) httpTransport {
	e := p.edge
	p.longPoll = longpoll.New(longpoll.Options{
		Edge:      cluster.OpaqueID(e.cfg.ID), // part of tokens that clients can read
		Admit:     p.admit,
		NextID:    e.clients.nextID,
		Full:      func() bool { return !e.overload.hasRoom() },
		Addresses: &e.admission.addresses,
		Router:    e.callout.Router,
		Limits: longpoll.Limits{
			Window: m.LongPollWindow, OutboxBytes: int(e.cfg.OutboxBytes), BodyBytes: int(m.MaxMessageSize),
		},
		Scarce: report.Scarce(e.deps.Memory),
		Slow:   e.monitor.Slow.Add,
		Log:    e.deps.Telemetry.Log,
		Meter:  e.deps.Telemetry.Meter,
		Solo:   e.deps.Solo,

		BinaryFrames: m.LongPollBinary,
		Rejected: func(reason, remote, detail string) {
			e.rejected.Add(context.Background(), reason, "socket refused", "remote", remote, "detail", detail) //nolint:forbidigo // the request has no trace yet
			if reason != "malformed" {                                                                         // no client library sends such a poll
				e.rejected.At(steps.Connect).Failed(reason, func() string { return detail })
			}
		},
	})
	return p.longPoll
}
