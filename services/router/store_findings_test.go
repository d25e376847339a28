package router

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/services/router/history"
)

type failingStore struct{ history.Store }

func (failingStore) Problem() string { return "connection refused" }

func TestDoctorSaysHowMuchOfTheStoreIsUnusable(t *testing.T) {
	cfg := Default()
	cfg.HistoryStore = "redis+cluster://127.0.0.1:6379"
	store, err := cfg.openStore(slog.New(slog.DiscardHandler), nil)
	if err != nil {
		t.Fatal(err)
	}
	if got := store.Findings(); len(got) > 0 {
		t.Errorf("before its first attempt to connect: got %v, want no finding", got)
	}
	store.Store = failingStore{store.Store}
	for reached, want := range map[int]string{
		0: "the history store is unusable: ",
		2: "the history store is unusable for the topics of 1 of its 3 primaries: ",
		3: "the history store is unusable: ", // as when it is full
	} {
		store.Reach = func() (int, int) { return reached, 3 }
		if got := store.Findings(); len(got) != 1 || !strings.HasPrefix(got[0].GetText(), want) {
			t.Errorf("%d of 3 primaries respond: got %v, want one finding that begins with %q", reached, got, want)
		}
	}
}
