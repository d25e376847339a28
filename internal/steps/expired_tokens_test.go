package steps

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/testkit"
)

func TestOnlyClientsThatKeepAnExpiredTokenAreReported(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		r := NewRecent(slog.New(slog.DiscardHandler))
		for device := range 100 { // each wakes up, and reconnects a few times while it fetches a token
			for range 5 {
				r.RejectedExpired(fmt.Sprint("token-", device), "bob")
				time.Sleep(200 * time.Millisecond) // virtual time
			}
		}
		if got := r.ExpiredTokenFindings(); got != nil {
			t.Errorf("got %v for clients that renew their tokens, want nothing", got)
		}

		for range 3 {
			r.RejectedExpired("fixed", "ada")
			time.Sleep(5 * time.Second) // virtual time
		}
		const want = `the user "ada" was rejected 3 times`
		if got := r.ExpiredTokenFindings(); len(got) != 1 || !strings.Contains(got[0].GetMeaning(), want) {
			t.Errorf("got %v, want a finding with %q", got, want)
		}

		time.Sleep(10 * time.Minute) // virtual time
		if got := r.ExpiredTokenFindings(); got != nil {
			t.Errorf("got %v after the client has stopped, want nothing", got)
		}
	})
}
