//go:build e2e

package balancer

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/skein-mesh/skein/tests/wsclient"
)

// Every edge calls the same handler, so a load balancer must not try another edge after its failure.
func TestFailedConnectIsNotRepeated(t *testing.T) {
	t.Parallel()
	var calls, failure atomic.Int32
	handler := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		calls.Add(1)
		w.WriteHeader(int(failure.Load()))
	}))
	t.Cleanup(handler.Close)
	connect := "--connect-handler=" + handler.URL
	fleet := plan{routerFlags: []string{connect}, edgeFlags: []string{connect, "--connect=handler"}}.start(t)
	fleet.startEdges(t, 2)
	for _, lb := range []*balancer{haproxy(t, "http.cfg", fleet.hosts()), nginx(t, "http.conf", fleet.hosts())} {
		for sent, want := range map[int32]int{http.StatusInternalServerError: http.StatusBadGateway, http.StatusTooManyRequests: http.StatusTooManyRequests} {
			calls.Store(0)
			failure.Store(sent)
			_, response, err := wsclient.Upgrade(t.Context(), lb.listen, wsclient.Path, nil)
			if err != nil || response.Status != want || calls.Load() > 1 {
				t.Errorf("%s after %d: status %d with %d calls, want %d with one; %v", lb.ID, sent, response.Status, calls.Load(), want, err)
			}
		}
	}
}
