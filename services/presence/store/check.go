package store

import (
	"encoding/json"
	"unicode/utf8"

	presencev1 "github.com/skein-mesh/skein/proto/gen/skein/presence/v1"
)

// Limits for one presence, in bytes.
const (
	MaxKeyLen  = 255
	MaxMetaLen = 4 << 10
	MaxRefLen  = 32
)

// Limits restrict the number of presences.
type Limits struct {
	TopicPresences int // in one topic
	EdgePresences  int // of one edge
	Topics         int // of one edge
}

// DefaultLimits returns limits far above the needs of a fleet.
func DefaultLimits() Limits {
	return Limits{TopicPresences: 1_000_000, EdgePresences: 1_000_000, Topics: 1_000_000}
}

// Refused is the reason why a presence or a change was rejected.
type Refused int

// The reasons.
const (
	accepted         Refused = iota
	RefusedMalformed         // the topic, key, ref or metadata is invalid, or the ref belongs to another edge
	RefusedTopicFull         // the topic has too many presences
	RefusedEdgeFull          // the edge has too many presences
	RefusedTopics            // the edge has too many topics
	refusals
)

// Reasons returns all reasons.
func Reasons() []Refused {
	return []Refused{RefusedMalformed, RefusedTopicFull, RefusedEdgeFull, RefusedTopics}
}

// String returns the value of the metric attribute reason.
func (r Refused) String() string {
	return [refusals]string{"accepted", "malformed", "topic_full", "edge_full", "topics"}[r]
}

// refuse returns the reason to reject a presence, or accepted.
func (l *Store) refuse(t *topic, s *share, p *presencev1.Presence) Refused {
	switch {
	case !valid(p):
		return RefusedMalformed
	case len(t.refs) >= l.limits.TopicPresences:
		return RefusedTopicFull
	case s.edge.entries >= l.limits.EdgePresences:
		return RefusedEdgeFull
	}
	return accepted
}

func valid(p *presencev1.Presence) bool {
	key, meta := p.GetKey(), p.GetMeta()
	return validKey(key) && validRefs(p) && validMeta(meta)
}

func validKey(key string) bool { return key != "" && len(key) <= MaxKeyLen && utf8.ValidString(key) }

func validRefs(p *presencev1.Presence) bool {
	if !validRef(p.GetRef()) {
		return false
	}
	return p.GetRefPrev() == "" || validRef(p.GetRefPrev())
}

func validMeta(meta string) bool {
	return len(meta) >= len("{}") && len(meta) <= MaxMetaLen && meta[0] == '{' && json.Valid([]byte(meta))
}

// validRef reports whether ref is base64url, which needs no escaping in JSON.
func validRef(ref string) bool {
	for i := range len(ref) {
		c := ref[i]
		letter := (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z')
		digit := c >= '0' && c <= '9'
		if !letter && !digit && c != '-' && c != '_' {
			return false
		}
	}
	return ref != "" && len(ref) <= MaxRefLen
}
