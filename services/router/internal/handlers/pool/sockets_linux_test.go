package pool

import (
	"context"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/rawio"
)

// lateReader holds back all that arrives from some moment on, like a goroutine that a busy process does not run.
type lateReader struct {
	net.Conn

	held, released chan struct{}
}

func (r *lateReader) Unwrap() net.Conn { return r.Conn }

func (r *lateReader) Read(p []byte) (int, error) {
	n, err := r.Conn.Read(p)
	select {
	case <-r.held:
		<-r.released
	default:
	}
	return n, err
}

func TestCheckSeesACloseThatOnlyTheKernelKnows(t *testing.T) {
	servers := make(chan net.Conn, 1)
	handler := func(w http.ResponseWriter, _ *http.Request) {
		server, _, _ := http.NewResponseController(w).Hijack()
		server.Write([]byte(ok))
		servers <- server
	}

	overSockets(t, "http https", handler, func(t *testing.T, p *Pool) {
		reader := &lateReader{held: make(chan struct{}), released: make(chan struct{})}
		defer close(reader.released)
		p.cfg.Dial = func(ctx context.Context, network, address string) (_ net.Conn, err error) {
			reader.Conn, err = rawio.Dialer(new(net.Dialer).DialContext)(ctx, network, address)
			return reader, err
		}
		c, err := p.connect()
		if err != nil {
			t.Fatal(err)
		}
		defer c.client.close()

		expect(t, c.client.post(t.Context(), Request{URL: p.cfg.URL, Body: []byte("{}")}, false).err, nil)
		expect(t, c.client.check(), nil)

		close(reader.held)
		(<-servers).Close()
		for began := time.Now(); c.client.check() == nil; {
			if time.Since(began) > time.Minute {
				t.Fatal("the close was not noticed")
			}
		}
	})
}
