package session

import "github.com/skein-mesh/skein/services/edge/internal/protocol"

// The types of [Backend] are released with this package, and the protocol cannot import it.

func (r JoinResponse) internal() protocol.JoinResponse {
	return protocol.JoinResponse{
		Refused: r.Refused, Reply: r.Reply.internal(), Assigns: r.Assigns, Pushes: convertAll(r.Pushes, Event.internal),
		Presence: (*protocol.Presence)(r.Presence), User: r.User, Expires: r.Expires,
	}
}

func (r PushResponse) internal() protocol.PushResponse {
	converted := protocol.PushResponse{
		Assigns: r.Assigns, Pushes: convertAll(r.Pushes, Event.internal), Broadcasts: convertAll(r.Broadcasts, Broadcast.internal),
		Stop: r.Stop, StopReason: r.StopReason, Presence: (*protocol.Presence)(r.Presence), Untrack: r.Untrack, Failed: r.Failed,
	}
	if r.Reply != nil {
		converted.Reply = new(r.Reply.internal())
	}
	return converted
}

func (r Reply) internal() protocol.Reply {
	return protocol.Reply{Status: r.Status, Payload: protocol.Payload(r.Payload)}
}

func (e Event) internal() protocol.Event {
	return protocol.Event{Name: e.Name, Payload: protocol.Payload(e.Payload)}
}

func (b Broadcast) internal() protocol.Broadcast {
	return protocol.Broadcast{Topic: b.Topic, Event: b.Event.internal(), ExcludeSender: b.ExcludeSender, Key: b.Key, LatestKey: b.LatestKey}
}

func convertAll[From, To any](list []From, convert func(From) To) []To {
	converted := make([]To, len(list))
	for i, item := range list {
		converted[i] = convert(item)
	}
	return converted
}
