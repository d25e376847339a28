package historystore

import (
	"github.com/skein-mesh/skein/pkg/namespace"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/history"
)

// Link is the type of a deprecated option of the store for Redis. The zero value is ready for use.
type Link struct {
	// Health receives the results of the store's checks.
	Health Health
	// Append is set by the store. It is the store's Append for publishes that others can join while they wait for
	// their turn. The store then calls joined, and appends these too.
	Append func(
		topic string, limits namespace.History, publishes []*meshv1.Publish,
		joined func() []*meshv1.Publish, done func([]history.Appended, error),
	)

	// Gathering accepts nothing. Its names are released, because the options of the store lead here.
	Gathering closed
}

type closed struct{}

// Open does nothing.
func (*closed) Open(string) {}

// Join returns false.
func (*closed) Join(string, *meshv1.Publish) bool { return false }

// Close returns nil.
func (*closed) Close(string) []*meshv1.Publish { return nil }
