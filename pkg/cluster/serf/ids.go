package serf

import (
	"fmt"
	"slices"

	"github.com/skein-mesh/skein/pkg/cluster"
)

// watchID reacts if the id of this member belongs to another process. If that one has another role, Run fails:
// after a restart, this process would be the later one again, so the two cannot take turns.
func (s *Serf) watchID() {
	members := s.Members()
	s.mu.Lock()
	defer s.mu.Unlock()
	holder := members[slices.IndexFunc(members, func(m cluster.Member) bool { return m.ID == s.self.ID })]
	switch {
	case holder.Role != s.self.Role:
		s.fail(fmt.Errorf("id: the %s process at %s already has the id %q; give each process its own id",
			holder.Role, holder.Address, holder.ID))
	case holder.Incarnation != s.self.Incarnation && holder.Incarnation != s.imposter.Incarnation:
		s.imposter = holder
		s.config.Log.Error("gossip: another process has this member's id and was started later; the fleet ignores this one",
			"id", s.self.ID, "other", holder.Address)
	}
}
