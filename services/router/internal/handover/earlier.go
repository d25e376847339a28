package handover

import (
	"slices"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// contentsFor returns the backlog in a form with which the router that takes it keeps the promises of confirm.go, as
// far as it can.
//
// A router of 0.12.0 announces no loss. One of 0.13.0 announces only the response Erased, and makes no Resumed.
func (s *Sessions) contentsFor(se *session, req *meshv1.TakeRequest) contents {
	c := se.backlog.contents()
	announcesAll := req.GetAnnouncesResumed() || req.GetAnnouncesErased() && len(c.cursors) == 0
	switch {
	case announcesAll:
		return c
	case !req.GetAnnouncesErased():
		return c.afterLosses()
	}

	// Unless this router stops, the other one takes the session for a new stream, whose token is in the request.
	token, _ := parseToken(req.GetRequest().GetResumeToken())
	knowsPosition := !s.isStopping() && token.id == se.id && c.has(token.seen)
	if knowsPosition {
		return c.confirmedAt(token.seen)
	}

	// That router reports the loss in its own way. A new session would also lose the messages of the other topics.
	return c
}

// has reports whether a reader that has seen a number of responses can continue.
func (c contents) has(seen uint64) bool {
	return seen >= c.forgotten && seen-c.forgotten <= uint64(len(c.items))
}

// afterLosses forgets the responses up to the last loss. The other router then cannot continue from an earlier token,
// and begins a new session.
func (c contents) afterLosses() contents {
	lost := c.lastLoss() + 1
	c.items = c.items[lost:]
	c.forgotten += uint64(lost) //nolint:gosec // an index
	c.sent = max(c.sent, c.forgotten)
	return c
}

// confirmedAt adds the responses that a router of 0.13.0 would not make for a reader that has seen a number of
// responses. That changes the numbers of the later ones, which only a replaced stream has received.
func (c contents) confirmedAt(seen uint64) contents {
	last := c.lastLoss()
	next := int(seen - c.forgotten) //nolint:gosec // at most the number of items
	if last < next {
		return c.afterLosses()
	}

	var items []item
	made, _ := resumeCursors(c.cursors, c.items[next:])
	for _, r := range made {
		items = append(items, standIn(r))
	}

	items = append(items, c.items[next:last]...)
	if loss := c.items[last]; loss.resumed {
		items = append(items, standIn(ErasureNotice(topicOf(loss.decoded()), "", false)))
	}
	items = append(items, c.items[last:]...)
	return contents{items: items, forgotten: seen, sent: seen, reported: c.reported}
}

// lastLoss returns the index of the last response that reports a loss, or -1.
func (c contents) lastLoss() int {
	for i, it := range slices.Backward(c.items) {
		if it.loss {
			return i
		}
	}
	return -1
}
