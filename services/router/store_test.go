package router_test

import (
	"testing"

	"github.com/skein-mesh/skein/services/router"
)

func TestOptionsOfRedisWarnWithoutIt(t *testing.T) {
	for store, want := range map[string]int{router.MemoryStore: 2, "redis://127.0.0.1": 0} {
		cfg := router.Default()
		cfg.HistoryStore, cfg.HistoryWait, cfg.Fleet = store, 1, "staging"
		if got := cfg.Warnings(); len(got) != want {
			t.Errorf("%s: %v", store, got)
		}
	}
}
