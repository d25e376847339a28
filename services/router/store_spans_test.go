package router

import (
	"strings"
	"testing"

	"github.com/skein-mesh/skein/services/router/internal/monitor"
)

func TestSpansNameTheServerOfTheStore(t *testing.T) {
	for address, want := range map[string]string{
		MemoryStore:                              "history",
		"redis://user:secret@db":                 "history redis 0 db 6379",
		"rediss://db:7000/3":                     "history redis 3 db 7000",
		"redis+cluster://a:7000,b:7000":          "history redis 0",
		"redis+sentinel://a:26379,b:26379/main":  "history redis 0",
		"rediss+sentinel://a:26379/main/2?x=one": "history redis 2",
	} {
		var got []string
		for _, a := range monitor.StoreAttributes(address, Config{HistoryStore: address}.storeName()) {
			got = append(got, a.Value.String())
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %q, want %q", address, got, want)
		}
	}
}
