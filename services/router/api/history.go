package api

import (
	"cmp"
	"context"

	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// Histories reads histories at the routers that own their topics.
type Histories interface {
	// Has reports whether a topic has a history.
	Has(topic string) bool
	// Read returns a gRPC status if it fails.
	Read(ctx context.Context, req *meshv1.ReadHistoryRequest) (*meshv1.ReadHistoryResponse, error)
}

const (
	maxKey          = 255 // bytes of an idempotency key
	defaultPageSize = 100
	maxPageSize     = 1000
)

// cursorOf returns the text for backends; empty without a position.
func cursorOf(p channel.Position) string {
	if p.Epoch == 0 {
		return ""
	}
	return p.String()
}

func positionOf(b *meshv1.Broadcast) channel.Position {
	return channel.Position{Epoch: b.GetEpoch(), Offset: b.GetOffset()}
}

// parseCursor returns the zero position for an empty cursor.
func parseCursor(cursor, field string) (channel.Position, problems) {
	if cursor == "" {
		return channel.Position{}, nil
	}
	p, ok := channel.ParsePosition(cursor)
	if !ok {
		return p, badField(field, "must be a cursor of a message or response, got %q", cursor)
	}
	return p, nil
}

// History implements skein.router.v1.
func (s *Server) History(ctx context.Context, req *routerv1.HistoryRequest) (*routerv1.HistoryResponse, error) {
	since, bad := parseCursor(req.GetSince(), "since")
	bad = append(validateTopic(req.GetTopic(), "topic"), bad...)
	if req.GetPageSize() > maxPageSize {
		bad = append(bad, badField("page_size", "must be at most %d, got %d", maxPageSize, req.GetPageSize())...)
	}
	if bad != nil {
		return nil, bad.err()
	}
	size := cmp.Or(req.GetPageSize(), defaultPageSize)
	read := &meshv1.ReadHistoryRequest{Topic: req.GetTopic(), Epoch: since.Epoch, Offset: since.Offset}
	if since.Epoch == 0 {
		read.Latest = size
	}
	page, err := s.histories.Read(ctx, read)
	if err != nil {
		return nil, err
	}
	messages := page.GetMessages()
	if !page.GetComplete() {
		messages = nil // the caller has to reload, and continues after the cursor
	}
	messages = messages[:min(len(messages), int(size))]
	last := channel.Position{Epoch: page.GetEpoch(), Offset: page.GetOffset()}
	resp := &routerv1.HistoryResponse{Recovered: page.GetComplete(), Cursor: last.String()}
	for _, b := range messages {
		resp.Messages = append(resp.Messages, message(b))
		resp.Cursor = positionOf(b).String()
	}
	resp.More = resp.GetCursor() != last.String()
	return resp, nil
}

// resumedTopic is a topic that a subscription requested with a cursor.
type resumedTopic struct {
	name string
	last channel.Position // of the last message that was sent
}

// send sends messages that follow the last one.
func (t *resumedTopic) send(stream routerv1.RouterService_SubscribeServer, messages ...*meshv1.Broadcast) error {
	for _, b := range messages {
		if err := sendMessage(stream, b); err != nil {
			return err
		}
		t.last = positionOf(b)
	}
	return nil
}

// resume begins a topic after a position, or now if it is zero. It sends what the
// subscriber has missed.
func (s *Server) resume(stream routerv1.RouterService_SubscribeServer, topic string, since channel.Position) (*resumedTopic, error) {
	t := &resumedTopic{name: topic, last: since}
	page, err := s.readAfter(stream.Context(), t)
	if err != nil {
		return nil, err
	}
	missed := page.GetMessages()
	if since.Epoch == 0 || !page.GetComplete() {
		t.last, missed = channel.Position{Epoch: page.GetEpoch(), Offset: page.GetOffset()}, nil
	}
	err = stream.Send(&routerv1.SubscribeResponse{Kind: &routerv1.SubscribeResponse_Resumed{Resumed: &routerv1.Resumed{
		Topic: topic, Recovered: page.GetComplete(), Cursor: t.last.String(),
	}}})
	if err == nil {
		err = t.send(stream, missed...)
	}
	if err == nil {
		err = s.catchUp(stream, t, page.GetOffset()) // the subscription delivers all later messages
	}
	return t, err
}

func (s *Server) readAfter(ctx context.Context, t *resumedTopic) (*meshv1.ReadHistoryResponse, error) {
	return s.histories.Read(ctx, &meshv1.ReadHistoryRequest{Topic: t.name, Epoch: t.last.Epoch, Offset: t.last.Offset})
}

// catchUp reads and sends messages up to an offset, and possibly later ones.
func (s *Server) catchUp(stream routerv1.RouterService_SubscribeServer, t *resumedTopic, offset uint64) error {
	for t.last.Offset < offset {
		page, err := s.readAfter(stream.Context(), t)
		if err != nil {
			return err
		}
		if !page.GetComplete() || len(page.GetMessages()) == 0 {
			return errInterrupted
		}
		if err := t.send(stream, page.GetMessages()...); err != nil {
			return err
		}
	}
	return nil
}

// deliver sends a message that the subscription received, unless it was sent already.
// While the owner changes, messages of two routers can arrive in the wrong order; deliver
// then reads the missing ones.
func (s *Server) deliver(stream routerv1.RouterService_SubscribeServer, t *resumedTopic, b *meshv1.Broadcast) error {
	at := positionOf(b)
	if at.Epoch != t.last.Epoch {
		return errInterrupted
	}
	if at.Offset > t.last.Offset {
		if err := s.catchUp(stream, t, at.Offset-1); err != nil {
			return err
		}
	}
	if at.Offset <= t.last.Offset {
		return nil
	}
	return t.send(stream, b)
}
