package api

import (
	"cmp"
	"context"

	"github.com/skein-mesh/skein/internal/follow"
	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/services/router/history"
)

// Histories reads histories at the routers that own their topics.
type Histories interface {
	// Has reports whether a topic has a history.
	Has(topic string) bool
	// Read returns a gRPC status if it fails.
	Read(ctx context.Context, req *meshv1.ReadHistoryRequest) (*meshv1.ReadHistoryResponse, error)
	// Resumed counts a topic that a backend resumes at a cursor.
	Resumed(recovered bool)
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
	page, err := s.read(ctx, continuing(req.GetTopic(), since, size))
	if err != nil {
		return nil, err
	}

	resp := &routerv1.HistoryResponse{Recovered: page.recovered, Cursor: page.head.String()}
	if !page.recovered { // the caller has to reload, and continues after the cursor
		return resp, nil
	}

	// A store itself limits the latest messages, and omits the oldest ones.
	entries := page.entries
	if since.Epoch != 0 {
		entries = withinPageBytes(entries)
	}

	resp.Messages = make([]*routerv1.Message, len(entries))
	for i, e := range entries {
		resp.Messages[i] = message(e.Message)
		resp.Cursor = resp.GetMessages()[i].GetCursor()
		resp.More = e.At != page.head
	}
	return resp, nil
}

// withinPageBytes returns the first entries that fit into a page, and at least one. A store adds the entry that crosses
// its limit, with which a page could exceed what a gRPC client accepts, although each message fits.
func withinPageBytes(entries []entry) []entry {
	bytes := 0
	for i, e := range entries {
		bytes += e.Bytes
		if i > 0 && bytes > history.MaxRead {
			return entries[:i]
		}
	}
	return entries
}

// page is a part of a history.
type page struct {
	entries   []entry
	head      channel.Position
	erased    channel.Position // up to which the history was cleared
	recovered bool
}

// continuing returns the request for the messages that directly follow a position, or for the latest ones if that is
// zero. With the count 0, it asks for all after the position, and for none of the latest ones.
func continuing(topic string, since channel.Position, count uint32) *meshv1.ReadHistoryRequest {
	if since.Epoch == 0 {
		return &meshv1.ReadHistoryRequest{Topic: topic, Latest: count}
	}
	return &meshv1.ReadHistoryRequest{
		Topic: topic, Epoch: since.Epoch, Offset: since.Offset, Limit: count, RequiredAfter: &since.Offset,
	}
}

func (s *Server) read(ctx context.Context, req *meshv1.ReadHistoryRequest) (page, error) {
	resp, err := s.histories.Read(ctx, req)
	if err != nil {
		return page{}, err
	}

	p := page{head: channel.Position{Epoch: resp.GetEpoch(), Offset: resp.GetOffset()}}
	p.erased = channel.Position{Epoch: resp.GetEpoch(), Offset: resp.GetErasedOffset()}

	var first channel.Position
	p.entries = make([]entry, len(resp.GetMessages()))
	for i, b := range resp.GetMessages() {
		p.entries[i] = entryOf(b)
		first = cmp.Or(first, positionOf(b))
	}

	since := channel.Position{Epoch: req.GetEpoch(), Offset: req.GetOffset()}
	p.recovered = follow.Recovered(since, first, p.head)
	return p, nil
}
