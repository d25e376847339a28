package edge

import (
	"context"
	"strings"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/edge/internal/session"
)

// calls handles the calls of routers.
type calls struct{ *Edge }

// Call implements [uplink.Calls].
func (e calls) Call(ctx context.Context, call *meshv1.EdgeCall) *meshv1.EdgeResponse {
	switch {
	case call.GetDisconnect() != nil:
		e.awaitLastMessages(ctx, call.GetDisconnect())
		return &meshv1.EdgeResponse{Response: &meshv1.EdgeResponse_Disconnected{Disconnected: e.disconnect(call.GetDisconnect())}}
	case call.GetPoll() != nil:
		return &meshv1.EdgeResponse{Response: &meshv1.EdgeResponse_Poll{Poll: e.poll(ctx, call.GetPoll())}}
	case call.GetInspect() != nil:
		return &meshv1.EdgeResponse{Response: &meshv1.EdgeResponse_Inspected{Inspected: e.monitor.Inspect(call.GetInspect())}}
	case call.GetDescribe():
		return &meshv1.EdgeResponse{Response: &meshv1.EdgeResponse_Node{Node: e.describe()}}
	case call.GetSetLogLevel() != nil:
		level, err := e.node.SetLogLevel(ctx, call.GetSetLogLevel().GetRequest(), call.GetSetLogLevel().GetBy())
		if err != nil { // the router allows other values; nothing has changed
			level = e.node.LogLevel()
		}
		return &meshv1.EdgeResponse{Response: &meshv1.EdgeResponse_LogLevel{LogLevel: level}}
	case call.GetSetSampling() != nil:
		set := &meshv1.SamplingSet{}
		var err error
		set.Sampling, err = e.node.SetSampling(ctx, call.GetSetSampling().GetRequest(), call.GetSetSampling().GetBy())
		if err != nil {
			set.Refused = err.Error()
		}
		return &meshv1.EdgeResponse{Response: &meshv1.EdgeResponse_SamplingSet{SamplingSet: set}}
	case call.GetReload() != nil:
		return &meshv1.EdgeResponse{Response: &meshv1.EdgeResponse_Reloaded{Reloaded: e.node.Reload(ctx, call.GetReload().GetBy())}}
	default: // a call of a newer version
		return nil
	}
}

// poll passes a request to the mount of its session.
func (e calls) poll(ctx context.Context, req *meshv1.PollRequest) *meshv1.PollResponse {
	for _, m := range e.clients.mounts {
		if m.longPoll != nil && m.path == req.GetMount() {
			return m.longPoll.Poll(ctx, req)
		}
	}
	return &meshv1.PollResponse{Status: sessionGone}
}

// sessionGone is the status for long-poll clients without a session.
const sessionGone = 410

// awaitLastMessages lets the backlogs of a closing topic or prefix end at the pace of the writers. A session would
// otherwise take its share at once, which suits only the few sessions of a user or a connection.
func (e calls) awaitLastMessages(ctx context.Context, what *meshv1.Disconnect) {
	if what.GetUser() != "" || what.GetConnection() != nil {
		return
	}

	name, isPrefix := strings.CutSuffix(what.GetTopic(), "*")
	e.hub.AwaitDeliveries(ctx, func(topic string) bool {
		if isPrefix {
			return strings.HasPrefix(topic, name)
		}
		return topic == name || topic == name+channel.PrivateSuffix
	})
}

// disconnect closes the connections or channels that match all fields of the request.
func (e calls) disconnect(what *meshv1.Disconnect) *meshv1.Disconnected {
	result := &meshv1.Disconnected{}

	c := what.GetConnection()
	switch {
	case c == nil && what.GetUser() == "" && what.GetTopic() == "": // an empty request must not disconnect all clients
		return result
	case c != nil && !e.isEdgeOf(c):
		return result
	}

	// A client that is still being admitted has no session yet, so it checks this list afterwards.
	canMatch := c == nil || c.GetId() != 0
	if what.GetTopic() == "" && canMatch {
		e.admission.disconnects.Add(what.GetUser(), c.GetId(), what.GetReason())
	}

	// Likewise, a join checks these when a token or a handler names its user.
	if what.GetUser() != "" && canMatch {
		e.directory.KeepKick(what.GetUser(), what.GetTopic(), what.GetReason(), c.GetId())
	}

	for _, s := range e.concernedBy(what) {
		wasOpen := s.Open()
		closed, channels := s.Disconnect(what.GetUser(), what.GetTopic(), what.GetReason())
		if !wasOpen { // only the messages that it has left behind have ended
			continue
		}

		if closed {
			result.Connections++
		}
		result.Channels += uint64(max(channels, 0))
	}
	return result
}

// concernedBy returns the sessions that a disconnect can affect, by its narrowest field.
func (e calls) concernedBy(what *meshv1.Disconnect) []*session.Session {
	switch {
	case what.GetConnection() != nil:
		return e.directory.OfConnection(what.GetConnection().GetId())
	case what.GetUser() != "":
		return e.directory.OfUser(what.GetUser())
	}
	return e.directory.InTopic(what.GetTopic())
}

// isEdgeOf reports whether c names this process. A connection without an incarnation matches every one.
func (e calls) isEdgeOf(c *meshv1.Connection) bool {
	sameEdge := c.GetEdge() == e.cfg.ID || c.GetEdge() == cluster.OpaqueID(e.cfg.ID)
	sameIncarnation := c.GetIncarnation() == 0 || c.GetIncarnation() == e.incarnation
	return sameEdge && sameIncarnation
}
