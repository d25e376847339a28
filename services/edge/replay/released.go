// Package replay keeps the released names of services/edge/internal/replay.
package replay

import (
	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/edge/internal/replay"
)

// Timeout is the maximum time for which a read is repeated while no router has the history.
const Timeout = replay.Timeout

type (
	// Reader reads histories.
	Reader = replay.Reader
	// Source reads a part of a history at a router.
	Source = replay.Source
)

// New returns a reader. decode converts the broadcasts of routers.
func New(source Source, decode func(*meshv1.Broadcast) channel.Broadcast) *Reader {
	return replay.New(source, decode)
}
