package api

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/services/router/history"
)

// countedLog counts the messages that leave a history.
type countedLog struct {
	*history.Log

	taken int
}

func (*countedLog) Has(string) bool { return true }
func (*countedLog) Resumed(bool)    {}

func (l *countedLog) Read(_ context.Context, req *meshv1.ReadHistoryRequest) (*meshv1.ReadHistoryResponse, error) {
	page := l.Page(req)
	l.taken += len(page.GetMessages())
	return page, nil
}

func TestHistoryTakesOnlyItsPage(t *testing.T) {
	now := time.Now()
	log := &countedLog{Log: history.NewLog(namespace.History{Size: 1000, TTL: time.Hour, Bytes: 1 << 20}, now)}
	for range 1100 {
		log.Append(&meshv1.Broadcast{Topic: "t", Event: "e", Payload: []byte("{}")}, "", now)
	}
	s := &Server{histories: log}

	for offset, want := range map[uint64]int{99: 0, 100: 10, 1095: 5} {
		log.taken = 0
		since := channel.Position{Epoch: log.Last().Epoch, Offset: offset}
		resp, err := s.History(t.Context(), &routerv1.HistoryRequest{Topic: "t", Since: since.String(), PageSize: 10})
		if err != nil {
			t.Fatal(err)
		}

		rightFlags := resp.GetRecovered() == (want > 0) && resp.GetMore() == (want == 10)
		if !rightFlags || len(resp.GetMessages()) != want || log.taken != want {
			t.Errorf("after %d: took %d messages for %v, want %d", offset, log.taken, resp, want)
		}
	}
}

func TestLargeMessageHasAPageOfItsOwn(t *testing.T) {
	now := time.Now()
	log := &countedLog{Log: history.NewLog(namespace.History{Size: 10, TTL: time.Hour, Bytes: 8 << 20}, now)}
	for _, kib := range []int{400, 500, 3500, 1} {
		payload := `"` + strings.Repeat("x", kib<<10) + `"`
		log.Append(&meshv1.Broadcast{Topic: "t", Event: "e", Payload: []byte(payload)}, "", now)
	}
	s := &Server{histories: log}

	var pages []int
	resp := &routerv1.HistoryResponse{Cursor: channel.Position{Epoch: log.Last().Epoch}.String(), More: true}
	for resp.GetMore() {
		var err error
		resp, err = s.History(t.Context(), &routerv1.HistoryRequest{Topic: "t", Since: resp.GetCursor()})
		if err != nil {
			t.Fatal(err)
		}
		pages = append(pages, len(resp.GetMessages()))
	}
	if !slices.Equal(pages, []int{2, 1, 1}) {
		t.Errorf("the pages have %v messages, want 2, 1 and 1", pages)
	}
}

// fixedPage responds to every read with one page.
type fixedPage struct {
	*countedLog

	page *meshv1.ReadHistoryResponse
}

func (f fixedPage) Read(context.Context, *meshv1.ReadHistoryRequest) (*meshv1.ReadHistoryResponse, error) {
	return f.page, nil
}

// Redis stores no topic with a message, so its page of the latest ones exceeds 1 MiB if the topic is long.
func TestLatestPageEndsWithTheNewestMessage(t *testing.T) {
	topic, payload := strings.Repeat("t", 1000), []byte(`"`+strings.Repeat("x", 998)+`"`)
	page := &meshv1.ReadHistoryResponse{Epoch: 1, Offset: 600}
	for i := range page.GetOffset() {
		b := &meshv1.Broadcast{Topic: topic, Event: "e", Payload: payload, Epoch: 1, Offset: i + 1}
		page.Messages = append(page.Messages, b)
	}
	s := &Server{histories: fixedPage{page: page}}

	resp, err := s.History(t.Context(), &routerv1.HistoryRequest{Topic: topic, PageSize: 1000})
	if err != nil {
		t.Fatal(err)
	}
	if len(resp.GetMessages()) != 600 || resp.GetMore() {
		t.Errorf("got %d messages, want 600; more: %v", len(resp.GetMessages()), resp.GetMore())
	}
}
