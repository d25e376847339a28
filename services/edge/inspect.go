package edge

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/skein-mesh/skein/pkg/cluster"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/edge/session"
	"github.com/skein-mesh/skein/services/edge/transport"
)

// maxInspected is the maximum number of connections in a response.
const maxInspected = 1000

// inspected is a connection with its state.
type inspected struct {
	transport.Info

	session *session.Session // nil before the session exists
}

// inspect finds connections. Like disconnect, it checks all of them.
func (e calls) inspect(what *meshv1.Inspect) *meshv1.Inspected {
	var found []inspected
	for c := range e.clients.conns {
		if i := (inspected{c.Info(), c.session()}); i.matches(what) {
			found = append(found, i)
		}
	}
	result := &meshv1.Inspected{Matched: uint64(len(found))}
	if what.GetAfter() == nil {
		result.Endings = e.endingsOf(what.GetUser(), what.GetTopic())
	}
	slices.SortFunc(found, func(a, b inspected) int {
		byID := cmp.Compare(a.ID, b.ID)
		if what.GetMinQueueBytes() > 0 {
			return cmp.Or(cmp.Compare(b.Queued, a.Queued), byID)
		}
		return byID
	})
	if after := what.GetAfter(); after != nil && what.GetMinQueueBytes() == 0 {
		found = slices.DeleteFunc(found, func(c inspected) bool { return !e.follows(c.ID, after) })
	}
	for _, c := range found[:min(len(found), int(what.GetLimit()), maxInspected)] {
		result.Connections = append(result.Connections, c.describe(e.Edge, what.GetTopics()))
	}
	return result
}

// endingsOf returns the endings of a user. With a topic, it omits those of other topics.
func (e calls) endingsOf(user, topic string) []*adminv1.Ending {
	var all []*adminv1.Ending
	for _, entry := range e.endings.Of(user) {
		if topic != "" && entry.Topic != "" && entry.Topic != topic {
			continue
		}
		ending := &adminv1.Ending{
			Time: timestamppb.New(entry.Time), Kind: entry.Kind.String(), Topic: entry.Topic, Reason: entry.Reason, Detail: entry.Detail,
			Count: entry.Count, Edge: e.cfg.ID,
		}
		if entry.Connection != 0 {
			ending.ConnectionId = cluster.ConnectionID{Edge: e.cfg.ID, Incarnation: e.incarnation, Number: entry.Connection}.String()
		}
		all = append(all, ending)
	}
	return all
}

// follows reports whether a connection of this edge comes after another one in lists. They
// are sorted by edge, incarnation and id.
func (e calls) follows(id uint64, after *meshv1.Connection) bool {
	return cmp.Or(cmp.Compare(e.cfg.ID, after.GetEdge()), cmp.Compare(e.incarnation, after.GetIncarnation()), cmp.Compare(id, after.GetId())) > 0
}

func (c inspected) matches(what *meshv1.Inspect) bool {
	switch {
	case what.GetId() != 0 && what.GetId() != c.ID,
		what.GetMinQueueBytes() > uint64(max(c.Queued, 0)):
		return false
	case c.session == nil:
		return what.GetUser() == "" && what.GetTopic() == ""
	}
	return c.session.Has(what.GetUser(), what.GetTopic())
}

func (c inspected) describe(e *Edge, topics bool) *adminv1.ConnectionInfo {
	id := cluster.ConnectionID{Edge: e.cfg.ID, Incarnation: e.incarnation, Number: c.ID}
	info := &adminv1.ConnectionInfo{
		Edge: e.cfg.ID, ConnectionId: id.String(), Transport: string(c.Transport), Mount: c.Mount, Address: c.Address.Unmap().String(),
		Age: durationpb.New(c.Age), IdleTime: durationpb.New(c.IdleTime), QueueBytes: uint64(max(c.Queued, 0)), Closing: c.Closing,
	}
	if c.session == nil {
		return info
	}
	l := c.session.Info()
	info.User, info.Channels = l.User, uint32(len(l.Topics)) //nolint:gosec // few
	info.PendingPushes = uint32(max(l.Unanswered, 0))        //nolint:gosec // few
	if topics {
		slices.Sort(l.Topics)
		info.Topics = l.Topics
	}
	return info
}
