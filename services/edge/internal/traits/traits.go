// Package traits declares each transport once: what its connections implement, and how its clients
// differ. The edge refuses the clients of a transport that lacks either.
package traits

import (
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/handshake"
	"github.com/skein-mesh/skein/services/edge/internal/latest"
	"github.com/skein-mesh/skein/services/edge/transport"
)

// Conn is a connection of a complete transport. Sessions also accept fewer methods, because their
// interface is released, but then they neither pace replays nor replace the values of latest events.
type Conn interface {
	transport.Conn
	transport.Outbox
	transport.Attacher
	latest.Outbox
}

// Announcer is a [Conn] that can tell its client to return without a pause.
type Announcer interface {
	// CloseAnnounced is Close with [wsframe.CodeRestart], but the client first receives the notice. The client may
	// leave as soon as it has the notice, so no message follows it, and the closing has begun by then.
	CloseAnnounced(notice wsframe.Frame, reason string) bool
}

// Request is the transport of a broadcast over HTTP, whose session ends with its response.
const Request handshake.Transport = "http"

// Traits describe the clients of a transport.
type Traits struct {
	// Stays counts the connection for max-connections-per-user.
	Stays bool
	// Impatient clients try again without reading when they should, so the edge holds their refusals back.
	Impatient bool
	// Pings show whether the client is still there.
	Pings bool
	// SlowToReturn clients need several round trips to reconnect, so a drain moves them later.
	SlowToReturn bool
	// OneWay clients send nothing but their request, which therefore has the parameters of their joins and
	// needs no vsn. They learn a rejection from the response, and never show that they are still there.
	OneWay bool
}

var all = map[handshake.Transport]Traits{ //nolint:gochecknoglobals // a constant table
	handshake.WebSocket: {Stays: true, Impatient: true, Pings: true},
	handshake.LongPoll:  {Stays: true, Impatient: true, SlowToReturn: true},
	handshake.SSE:       {Stays: true, OneWay: true}, // EventSource follows the field retry
	Request:             {},
}

// Of returns the traits of a transport.
func Of(t handshake.Transport) Traits { return all[t] }

// Declared reports whether a transport has traits.
func Declared(t handshake.Transport) bool {
	_, ok := all[t]
	return ok
}
