package balance

import (
	"errors"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// Lease is the time for which a report is valid. Edges report every second.
const Lease = 3 * time.Second

// MaxEdges is the maximum number of stored reports.
const MaxEdges = 10_000

// Reasons to reject a report.
var (
	ErrEarlierIncarnation = errors.New("load: a later incarnation of this edge has reported")
	ErrReplaced           = errors.New("load: the edge has opened a newer stream")
	ErrTooManyEdges       = errors.New("load: maximum number of edges reached")
)

// Reports contains the load reports of a fleet. The zero value is empty and ready to use.
// It is not safe for concurrent use.
type Reports struct {
	entries map[string]*entry // by edge id
	streams uint64            // opened so far
	version uint64

	vanished map[string]Vanished // by edge id
}

// entry is the last report of an edge. When the edge leaves, the entry is kept until the
// lease ends, so that a delayed report on an earlier stream does not add the edge again.
type entry struct {
	edge    *fleetv1.Edge // immutable
	stream  uint64
	expires time.Time
	broken  time.Time // when the stream broke; zero while it is open
	left    bool
}

// Open returns the number of a new stream. It is larger than all earlier numbers.
func (l *Reports) Open() uint64 {
	l.streams++
	return l.streams
}

// Report stores a report that arrived on a stream of [Reports.Open]. The caller must not
// change e afterwards.
func (l *Reports) Report(stream uint64, e *fleetv1.Edge, now time.Time) error {
	known := l.entries[e.GetId()]
	if known != nil && !known.expires.After(now) {
		known = nil
	}
	if known == nil && len(l.entries) >= MaxEdges {
		l.Expire(now) // only here, because checking all entries for each report is expensive
	}

	switch {
	case known == nil && len(l.entries) >= MaxEdges:
		return ErrTooManyEdges
	case known == nil:
	case known.edge.GetIncarnation() > e.GetIncarnation():
		return ErrEarlierIncarnation
	case known.edge.GetIncarnation() == e.GetIncarnation() && known.stream > stream:
		return ErrReplaced
	}

	if known == nil || known.left || !same(known.edge, e) {
		l.version++
	}
	if l.entries == nil {
		l.entries = map[string]*entry{}
	}
	l.entries[e.GetId()] = &entry{edge: e, stream: stream, expires: now.Add(Lease)}
	delete(l.vanished, e.GetId())
	return nil
}

// Leave removes an edge that announced its end on this stream. If a stream breaks without
// this announcement, the report is valid until its lease ends, because the edge usually
// reconnects and still has its connections.
func (l *Reports) Leave(stream uint64, id string) {
	if known := l.entries[id]; known != nil && known.stream == stream && !known.left {
		known.left = true
		l.version++
	}
}

// Break notes that a stream has ended, but the edge has not announced its end.
func (l *Reports) Break(stream uint64, id string, now time.Time) {
	if known := l.entries[id]; known != nil && known.stream == stream {
		known.broken = now
	}
}

// Expire removes the entries with an expired lease. It returns when the next lease ends, or
// zero if there is none.
func (l *Reports) Expire(now time.Time) time.Time {
	var next time.Time
	for id, r := range l.entries {
		if !r.expires.After(now) {
			delete(l.entries, id)
			if !r.left {
				l.version++
				l.noteVanished(r)
			}
			continue
		}

		if next.IsZero() || r.expires.Before(next) {
			next = r.expires
		}
	}
	return next
}

// Edges returns the last report of each edge with a valid lease, sorted by id. The
// reports must not be changed.
func (l *Reports) Edges(now time.Time) []*fleetv1.Edge {
	edges := make([]*fleetv1.Edge, 0, len(l.entries))
	for _, r := range l.entries {
		if !r.left && r.expires.After(now) {
			edges = append(edges, r.edge)
		}
	}
	slices.SortFunc(edges, func(a, b *fleetv1.Edge) int { return strings.Compare(a.GetId(), b.GetId()) })
	return edges
}

// Reported returns the last report of an edge if it arrived on this stream and is still
// valid, otherwise nil.
func (l *Reports) Reported(stream uint64, id string, now time.Time) *fleetv1.Edge {
	if r := l.entries[id]; r != nil && r.stream == stream && !r.left && r.expires.After(now) {
		return r.edge
	}
	return nil
}

// Version changes when the result of Edges changes. Fields that only depend on the time,
// such as the uptime, are ignored.
func (l *Reports) Version() uint64 { return l.version }

// same compares two reports without the fields that change every second.
func same(a, b *fleetv1.Edge) bool { return proto.Equal(timeless(a), timeless(b)) }

func timeless(e *fleetv1.Edge) *fleetv1.Edge {
	e = proto.CloneOf(e)
	e.Taken = nil
	e.UptimeMs = 0
	e.WeightAgeMs = 0
	e.PollAgeMs = 0
	return e
}

// Connections returns the sum of all connections.
func Connections(edges []*fleetv1.Edge) uint64 {
	var sum uint64
	for _, e := range edges {
		sum += e.GetConnections()
	}
	return sum
}
