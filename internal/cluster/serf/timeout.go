package serf

import (
	"slices"
	"time"

	gossip "github.com/hashicorp/serf/serf"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/failure"
)

// tagTimeout has the failure_timeout of a member, unless that is the default.
const tagTimeout = "wait"

// vanishedCounts is how long the value of a vanished member still counts. It may only be cut off, and then takes over
// topics by its own times. Until the streams to its side have timed out, the others must not be slower.
const vanishedCounts = failure.Max

// FailureTimeout implements [cluster.Membership].
func (s *Serf) FailureTimeout() *failure.Timeout { return s.timeout }

// hasRaisedTimeout reports whether this member waits longer than the default.
func (s Settings) hasRaisedTimeout() bool { return s.FailureTimeout > failure.Default }

// tagsOf returns all tags of this member.
func (s Settings) tagsOf(self cluster.Member) map[string]string {
	tags := encodeTags(self)
	if s.hasRaisedTimeout() {
		tags[tagTimeout] = s.FailureTimeout.String()
	}
	return tags
}

// limitTimeout finds the shortest value. One member is enough to declare another one failed for the whole fleet.
func (s *Serf) limitTimeout(nodes []gossip.Member) {
	s.mu.Lock()
	defer s.mu.Unlock()

	shortest := failure.Max
	for _, node := range nodes {
		justVanished := slices.ContainsFunc(s.vanished, func(v cluster.Vanished) bool {
			return nodeName(v.Member) == node.Name && time.Since(v.At) < vanishedCounts
		})
		if node.Status != gossip.StatusAlive && !justVanished {
			continue
		}

		value, err := time.ParseDuration(node.Tags[tagTimeout])
		if err != nil { // the member has no such tag
			value = failure.Default
		}
		shortest = min(shortest, value)
	}
	s.timeout.Limit(shortest)
}
