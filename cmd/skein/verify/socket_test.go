package verify

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/internal/wait"
)

// openSocket returns a watched socket whose clock stands still, and the edge's end of it.
func openSocket(t *testing.T) (*socket, *websocket.Conn) {
	t.Helper()
	accepted := make(chan *websocket.Conn, 1)
	dialer := websocket.Dialer{NetDialContext: listen(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn, _ := (&websocket.Upgrader{}).Upgrade(w, r, nil)
		accepted <- conn
	}))}
	conn, response, err := dialer.DialContext(t.Context(), "ws://edge", nil)
	if err != nil {
		t.Fatal(err)
	}
	_ = response.Body.Close()
	s := &socket{run: &run{}, conn: conn}
	go s.watch(t.Context())
	return s, <-accepted
}

func TestProxyHeaderPrecedesTheRequestAndTLS(t *testing.T) {
	for edge, want := range map[string]string{
		"ws://edge": "PROXY UNKNOWN\r\nGET ", "wss://edge": "PROXY UNKNOWN\r\n\x16\x03",
	} {
		o := Default()
		o.Edge, o.ProxyHeader = []string{edge}, true
		r := newRun(o, Deps{})
		near, far := net.Pipe()
		r.dial = func(context.Context, string, string) (net.Conn, error) { return near, nil }

		var connecting sync.WaitGroup
		connecting.Go(func() { r.clients[0].connect(t.Context()) })
		got := make([]byte, len(want))
		_, err := io.ReadFull(far, got)
		_ = far.Close()
		connecting.Wait()

		if err != nil || string(got) != want {
			t.Errorf("%s: got %q and %v, want %q", edge, got, err, want)
		}
	}
}

func TestWriteTimesOutOnlyWhileTheProcessRuns(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		s, _ := openSocket(t)
		ended := make(chan struct{}, 1)
		go func() {
			s.write(strings.Repeat("x", 1<<20))
			ended <- struct{}{}
		}()
		wait.Sleep(t.Context(), time.Minute)
		if len(ended) > 0 {
			t.Fatal("the write ended during the pause")
		}
		go s.run.clock.run(t.Context())
		wait.Sleep(t.Context(), writeTimeout+time.Second)
		synctest.Wait()
		if len(ended) == 0 {
			t.Errorf("the write has not ended after %s", s.run.clock.now())
		}
	})
}

func TestFailedWriteDiscardsNothingThatHasArrived(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		s, edge := openSocket(t)
		if err := edge.WriteMessage(websocket.TextMessage, []byte("last")); err != nil {
			t.Fatal(err)
		}
		_ = edge.Close()
		s.write("heartbeat")
		if data, err := s.read(); !s.failed || string(data) != "last" {
			t.Errorf("the write failed: %t; read %q, %v; want true and last", s.failed, data, err)
		}
	})
}
