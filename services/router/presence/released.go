package presence

import (
	"github.com/skein-mesh/skein/pkg/namespace"
)

// WithRules is [Server.WithCurrentRules] for fixed rules.
//
// Deprecated: Use [Server.WithCurrentRules], which follows reloads.
func (s *Server) WithRules(topics *namespace.Set, events namespace.BackendEvents) *Server {
	return s.WithCurrentRules(func() (*namespace.Set, namespace.BackendEvents) { return topics, events })
}
