package protocol

import (
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/services/edge/hub"
)

// TracedHistories are [hub.Histories] whose calls can continue a trace.
type TracedHistories interface {
	ReadWithin(trace []byte, topic string, after channel.Position, latest int, done func(*hub.Page, error))
}
