package historyrules

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/testkit"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/history"
)

const (
	roomsOff = `[{"topics":"news:*","history":true},{"topics":"room:*"}]`
	roomsOn  = `[{"topics":"news:*","history":true},{"topics":"room:*","history":true}]`
)

// slowStore is a store whose searches end with the results that the test sends.
type slowStore struct {
	history.Store

	results chan error

	mu      sync.Mutex
	entries []string
	gaps    []string // the topics of the appends and of the searches' matches
}

func (s *slowStore) Append(
	topic string, _ namespace.History, _ []*meshv1.Publish, done func([]history.Appended, error),
) {
	s.leaveGap(topic)
	go done(nil, nil)
}

func (s *slowStore) leaveGap(topic string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gaps = append(s.gaps, topic)
}

func (s *slowStore) takeGaps() (gaps []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	gaps, s.gaps = s.gaps, nil
	return gaps
}

func (*slowStore) Problem() string    { return "" }
func (*slowStore) Generation() uint64 { return 0 }

func (*slowStore) Read(
	context.Context, string, namespace.History, *meshv1.ReadHistoryRequest,
) (*meshv1.ReadHistoryResponse, error) {
	return &meshv1.ReadHistoryResponse{}, nil
}

func (s *slowStore) Rules(context.Context, string) ([]string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.entries), nil
}

func (s *slowStore) ChangeRules(_ context.Context, _, add string, remove []string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.entries = slices.DeleteFunc(s.entries, func(e string) bool { return e == add || slices.Contains(remove, e) })
	s.entries = append(s.entries, add)
	return nil
}

func (s *slowStore) Invalidate(ctx context.Context, match func(string) bool) error {
	select {
	case err := <-s.results:
		for _, topic := range []string{"news:1", "room:1", "room:2"} { // a server that fails comes after these
			if match(topic) {
				s.leaveGap(topic)
			}
		}
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// afterAGap runs f while a router with a history for rooms searches a store in which that history was off.
func afterAGap(t *testing.T, f func(t *testing.T, s *slowStore, k *Keeper)) (log string) {
	t.Helper()
	var lines strings.Builder
	testkit.Bubble(t, func(t *testing.T) {
		s := &slowStore{results: make(chan error), entries: []string{roomsOff}}
		k := New(s, "", slog.New(slog.NewTextHandler(&lines, nil)))
		own, started := decode(roomsOn), make(chan struct{})
		close(started)
		go k.Keep(t.Context(), Router{
			Topics: func() *namespace.Set { return own }, Agreed: func() bool { return true }, Started: started,
		})
		synctest.Wait()

		f(t, s, k)
	})
	return lines.String()
}

func read(t *testing.T, k *Keeper, topic string) error {
	t.Helper()
	_, err := k.Read(t.Context(), topic, namespace.History{}, nil)
	return err
}

func TestOnlyHistoriesThatWereOffWaitForTheSearch(t *testing.T) {
	afterAGap(t, func(t *testing.T, s *slowStore, k *Keeper) {
		if news, room := read(t, k, "news:1"), read(t, k, "room:1"); news != nil || !errors.Is(room, errUnchecked) {
			t.Errorf("during the search, got %v for news and %v for a room", news, room)
		}
		if got, _ := s.Rules(t.Context(), ""); !slices.Equal(got, []string{roomsOff, roomsOn}) {
			t.Errorf("the next router would find %v", got)
		}

		s.results <- nil
		if err := read(t, k, "room:1"); err != nil {
			t.Error(err)
		}
		if got, _ := s.Rules(t.Context(), ""); !slices.Equal(got, []string{roomsOn}) {
			t.Errorf("after the search, the record is %v", got)
		}
	})
}

func TestRefusedSearchEndsEachAffectedHistoryAtItsFirstRead(t *testing.T) {
	log := afterAGap(t, func(t *testing.T, s *slowStore, k *Keeper) {
		s.results <- errors.New("NOPERM")
		synctest.Wait()
		s.takeGaps()
		for range 100 {
			s.results <- errors.New("NOPERM")
		}

		if err := errors.Join(read(t, k, "news:1"), read(t, k, "room:1"), read(t, k, "room:1")); err != nil {
			t.Error(err)
		}
		if got := s.takeGaps(); !slices.Equal(got, []string{"room:1"}) {
			t.Errorf("the gaps are in %v, want one in the room that was read", got)
		}
		if got, _ := s.Rules(t.Context(), ""); !slices.Contains(got, roomsOff) {
			t.Errorf("the next router would not search again: %v", got)
		}
		if got := k.Findings(); len(got) != 1 || !strings.Contains(got[0].String(), "NOPERM") {
			t.Errorf("the findings are %v, want the refusal", got)
		}

		close(s.results)
		time.Sleep(2 * retryInterval) // virtual time
		if gaps, findings := s.takeGaps(), k.Findings(); !slices.Equal(gaps, []string{"room:2"}) || len(findings) > 0 {
			t.Errorf("after the repair, got gaps in %v and the findings %v; want room:2 and none", gaps, findings)
		}
	})

	if strings.Count(log, "cannot search for histories that were off") != 1 || !strings.Contains(log, "NOPERM") {
		t.Errorf("the log does not report the refusal once:\n%s", log)
	}
}
