package supabase

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/services/edge/internal/backoff"
)

func TestBodiesShareABudget(t *testing.T) {
	budget := &backoff.Budget{Bytes: 1 << 20}
	// A body that fits reaches the parser, which rejects it.
	post := func(size, want int) *backoff.Claim {
		t.Helper()
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", strings.NewReader(strings.Repeat("x", size)))
		body := &countedBody{ReadCloser: r.Body, claim: backoff.Claim{Of: budget}}
		r.Body = body
		if _, f := read(r, 1<<20, nil); f.status != want || (f.retryAfter > 0) != (want == http.StatusTooManyRequests) {
			t.Errorf("%d bytes: got %+v, want status %d", size, f, want)
		}
		return &body.claim
	}
	alone := post(1<<20, http.StatusUnprocessableEntity)
	post(100<<10, http.StatusTooManyRequests).Release()
	post(1<<10, http.StatusUnprocessableEntity)
	alone.Release()
	post(100<<10, http.StatusUnprocessableEntity)
}
