package pool

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"net/url"
	"testing"
	"testing/synctest"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"github.com/skein-mesh/skein/internal/testkit"
)

// peer is a connection of net/http, whose server the test plays.
type peer struct {
	client *standardClient
	server net.Conn
	frames *http2.Framer
	stream chan uint32 // gets each complete request of HTTP/2
}

func newPeer(t *testing.T, multiplexed bool) *peer {
	client, server := net.Pipe()
	t.Cleanup(func() { server.Close() })
	p := &peer{server: server, stream: make(chan uint32, 1)}

	dial := func(context.Context, string, string) (net.Conn, error) { return client, nil }
	transport := &http.Transport{DialContext: dial}
	if multiplexed {
		transport.Protocols = new(http.Protocols)
		transport.Protocols.SetUnencryptedHTTP2(true)
		in := bufio.NewReader(server)
		p.frames = http2.NewFramer(server, in)
		go p.readFrames(in)
	}

	standard, err := transport.NewClientConn(t.Context(), "http", "app.test:80")
	if err != nil {
		t.Fatal(err)
	}
	if multiplexed {
		p.frames.WriteSettings()
	}
	p.client = &standardClient{conn: standard, multiplexed: multiplexed, bodies: newBodyReader(maxBody)}
	return p
}

func (p *peer) readFrames(in *bufio.Reader) {
	in.Discard(len(http2.ClientPreface))
	for frame, err := p.frames.ReadFrame(); err == nil; frame, err = p.frames.ReadFrame() {
		if data, ok := frame.(*http2.DataFrame); ok && data.StreamEnded() {
			p.stream <- data.StreamID
		}
	}
}

func (p *peer) post(t *testing.T) result {
	return p.client.post(t.Context(), Request{URL: &url.URL{Scheme: "http", Host: "app.test"}, Body: []byte("{}")}, false)
}

func (p *peer) succeed(t *testing.T) {
	var head bytes.Buffer
	hpack.NewEncoder(&head).WriteField(hpack.HeaderField{Name: ":status", Value: "204"})
	go func() {
		p.frames.WriteHeaders(http2.HeadersFrameParam{
			StreamID: <-p.stream, BlockFragment: head.Bytes(), EndHeaders: true, EndStream: true,
		})
	}()
	if err := p.post(t).err; err != nil {
		t.Error(err)
	}
}

// The texts of these errors are private, so this test fails if a release of Go changes one of them.
func TestErrorsOfNetHTTPShowWhetherARequestWasProcessed(t *testing.T) {
	const quoted = "http: server closed idle connection, graceful shutdown GOAWAY; REFUSED_STREAM"
	hangUp := func(_ *testing.T, p *peer) { p.server.Close() }
	write := func(text string) func(*testing.T, *peer) {
		return func(_ *testing.T, p *peer) { io.WriteString(p.server, text) }
	}
	reset := func(code http2.ErrCode) func(*testing.T, *peer) {
		return func(_ *testing.T, p *peer) { p.frames.WriteRSTStream(1, code) }
	}
	goAway := func(last uint32) func(*testing.T, *peer) {
		return func(_ *testing.T, p *peer) {
			p.frames.WriteGoAway(last, http2.ErrCodeNo, []byte(quoted))
			p.server.Close()
		}
	}

	for name, c := range map[string]struct {
		multiplexed   bool
		before, after func(*testing.T, *peer) // the request
		unsent        bool
	}{
		"HTTP/1.1, closed before":    {before: hangUp, unsent: true},
		"HTTP/1.1, bytes before":     {before: write("surplus"), unsent: true},
		"HTTP/1.1, 408 before":       {before: write("HTTP/1.1 408 Request Timeout\r\n\r\n"), unsent: true},
		"HTTP/1.1, closed after":     {after: hangUp},
		"HTTP/1.1, quotes an error":  {after: write(quoted + "\r\n")},
		"HTTP/2, closed while new":   {multiplexed: true, before: hangUp, unsent: true},
		"HTTP/2, closed while idle":  {true, func(t *testing.T, p *peer) { p.succeed(t); hangUp(t, p) }, nil, true},
		"HTTP/2, GOAWAY before":      {multiplexed: true, before: goAway(0), unsent: true},
		"HTTP/2, GOAWAY excludes it": {multiplexed: true, after: goAway(0), unsent: true},
		"HTTP/2, refused":            {multiplexed: true, after: reset(http2.ErrCodeRefusedStream), unsent: true},
		"HTTP/2, GOAWAY includes it": {multiplexed: true, after: goAway(1)},
		"HTTP/2, protocol error":     {multiplexed: true, after: reset(http2.ErrCodeProtocol)},
		"HTTP/2, closed after":       {multiplexed: true, after: hangUp},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				p := newPeer(t, c.multiplexed)
				synctest.Wait()
				if c.before != nil {
					c.before(t, p)
					synctest.Wait()
				} else {
					go func() {
						if c.multiplexed {
							<-p.stream
						} else {
							receive(p.server)
						}
						c.after(t, p)
					}()
				}

				if r := p.post(t); r.err == nil || r.unsent != c.unsent {
					t.Errorf("got the error %v and unsent: %t, want unsent: %t", r.err, r.unsent, c.unsent)
				}
			})
		})
	}
}
