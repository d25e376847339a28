package socket_test

import (
	"bytes"
	"errors"
	"io"
	"net"
	"runtime/pprof"
	"testing"
	"time"

	"github.com/skein-mesh/skein/services/edge/socket"
)

// Browsers and load balancers connect before they have a request.
func TestSilentConnectionsNeedNoGoroutineAndEndWithTheServer(t *testing.T) {
	for name, listener := range map[string]net.Listener{"TCP": listen(t), "wrapped": &flaky{Listener: listen(t)}} {
		t.Run(name, func(t *testing.T) {
			s := start(t, socket.Options{Listener: listener, Loops: 2, Limits: socket.Limits{Handshake: time.Hour}})
			late, silent := idleConn(t, s), idleConn(t, s)
			eventually(t, "both count", func() bool { now, _ := s.Connections(); return now == 2 })
			eventually(t, "no goroutine serves them", func() bool {
				var stacks bytes.Buffer
				return pprof.Lookup("goroutine").WriteTo(&stacks, 1) == nil && !bytes.Contains(stacks.Bytes(), []byte("(*Server).serve+"))
			})
			c := upgrade(t, late)
			c.text("a")
			c.expect("a")
			late.Close()
			s.end()
			if _, err := silent.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
				t.Errorf("got %v", err)
			}
		})
	}
}

func TestSilentConnectionIsCutOff(t *testing.T) {
	onTransports(t, func(t *testing.T, e mode) {
		s := start(t, socket.Options{Engine: e.engine, TLS: e.tls, Limits: socket.Limits{Handshake: 10 * time.Millisecond}})
		if _, err := io.ReadAll(idleConn(t, s)); err != nil {
			t.Error(err)
		}
		eventually(t, "it does not count", func() bool { now, _ := s.Connections(); return now == 0 })
	})
}
