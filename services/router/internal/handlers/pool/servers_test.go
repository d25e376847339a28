package pool

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const (
	head    = "HTTP/1.1 200 OK\r\nKeep-Alive: timeout=5\r\n"
	chunked = head + "Transfer-Encoding: chunked\r\n\r\n"
)

func withLength(head, body string) string {
	return fmt.Sprintf("%sContent-Length: %d\r\n\r\n%s", head, len(body), body)
}

func gzipped(text string) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	io.WriteString(w, text)
	w.Close()
	return withLength(head+"Content-Encoding: gzip\r\n", b.String())
}

func padding(size int) string { return "X-Long: " + strings.Repeat("x", size) + "\r\n" }

// unusual is a response, and what follows from it.
type unusual struct {
	text       string
	closes     bool   // the server closes the connection behind it
	want, part string // the start of the result, and a further part of it
	reused     bool
}

func unusualResponses() map[string]unusual {
	const hints = "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Early Hints\r\nLink: </a.css>\r\n\r\n"
	const empty = "HTTP/1.1 204 No Content\r\nKeep-Alive: timeout=5\r\n\r\n"
	large := strings.Repeat("x", maxBody)

	return map[string]unusual{
		"100 and 103":       {text: hints + ok, want: okResult, reused: true},
		"chunks":            {text: chunked + "1\r\n{\r\n1;a=b\r\n}\r\n0\r\n\r\n", want: okResult, reused: true},
		"trailers":          {text: chunked + "2\r\n{}\r\n0\r\nX-Sum: 1\r\n\r\n", want: okResult, reused: true},
		"no content":        {text: empty, want: "204 ", reused: true},
		"LF alone":          {text: strings.ReplaceAll(ok, "\r", ""), want: okResult, reused: true},
		"a repeated length": {text: withLength(head+"Content-Length: 2\r\n", "{}"), want: okResult, reused: true},
		"a long head":       {text: withLength(head+padding(60<<10), "{}"), want: okResult, reused: true},
		"gzip":              {text: gzipped("{}"), want: okResult, reused: true},
		"the largest body":  {text: withLength(head, large), want: "200 with 1048576 bytes", reused: true},

		"an announced close": {text: withLength(head+"Connection: close\r\n", "{}"), want: okResult},
		"HTTP/1.0":           {text: withLength("HTTP/1.0 200 OK\r\n", "{}"), want: okResult},
		"no length":          {text: head + "\r\n{}", closes: true, want: "unframed 200 {}"},
		"a second response":  {text: ok + withLength(head, "unasked"), want: okResult},
		"too large a body":   {text: withLength(head, large+large), want: "200 with 1048577 bytes"},
		"a bomb":             {text: gzipped(large + large), want: "200 with 1048577 bytes"},
		"a large error":      {text: withLength("HTTP/1.1 500 Oops\r\n", large+large), want: "500 with 65536 bytes"},

		"no response":       {closes: true, want: "lost: ", part: "EOF"},
		"a cut head":        {text: head, closes: true, want: "lost: ", part: "unexpected EOF"},
		"a cut length":      {text: ok[:len(ok)-1], closes: true, want: "cut: unexpected EOF"},
		"a cut chunk":       {text: chunked + "2\r\n{}", closes: true, want: "cut: "},
		"no last chunk":     {text: chunked + "2\r\n{}\r\n", closes: true, want: "cut: unexpected EOF"},
		"too long a head":   {text: withLength(head+padding(maxHead), "{}"), want: "lost: ", part: "exceeded 65536 bytes"},
		"endless hints":     {text: strings.Repeat(hints, 2000), want: "lost: ", part: "exceeded 65536 bytes"},
		"another protocol":  {text: "hello\r\n\r\n", want: "lost: ", part: "malformed HTTP"},
		"a line of garbage": {text: "SSH-2.0-OpenSSH\r\n", want: "lost: ", part: "malformed HTTP"},
	}
}

// The next call must get its own response, and no request may arrive twice.
func TestUnusualResponses(t *testing.T) {
	for name, c := range unusualResponses() {
		t.Run(name, func(t *testing.T) {
			inWorld(t, "http https", func(w *world) {
				server := w.used()
				w.answer(server, w.post())

				result := w.post()
				receive(server)
				io.WriteString(server, c.text) // it fails if the pool stops reading
				if c.closes {
					server.Close()
				}
				expectMatch(w.t, <-result, c.want, c.part)
				synctest.Wait()

				if c.reused {
					w.answer(server, w.post())
					return
				}
				expect(w.t, untilClosed(server), 0)
				w.used()
			})
		})
	}
}

func TestIdleConnectionThatTheServerHasLeftGetsNoCall(t *testing.T) {
	for name, leave := range map[string]func(net.Conn){
		"close":    func(server net.Conn) { server.Close() },
		"408":      func(server net.Conn) { io.WriteString(server, "HTTP/1.1 408 Request Timeout\r\n\r\n") },
		"response": func(server net.Conn) { io.WriteString(server, withLength(head, "unasked")) },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, "http https", func(w *world) {
				leave(w.used())
				synctest.Wait()
				w.used()
			})
		})
	}
}

func TestCancellationEndsACallAtOnce(t *testing.T) {
	inWorld(t, "http https", func(w *world) {
		for _, sent := range []int{0, 10, len(ok) - 1} {
			ctx, cancel := context.WithTimeout(w.t.Context(), time.Second)
			result := send(ctx, w.pool, "{}")
			server := w.accept()
			receive(server)
			io.WriteString(server, ok[:sent])

			expect(w.t, untilClosed(server), time.Second)
			if got := <-result; !strings.HasPrefix(got, "lost: ") && !strings.HasPrefix(got, "cut: ") {
				w.t.Errorf("got %q after %d bytes, want an error", got, sent)
			}
			cancel()
		}
	})
}

// The server neither reads the body nor closes the connection.
func TestResponseCanPrecedeTheEndOfItsRequest(t *testing.T) {
	inWorld(t, "http https", func(w *world) {
		result := send(w.t.Context(), w.pool, strings.Repeat("x", 4<<20))
		server := w.accept()
		http.ReadRequest(bufio.NewReader(server))
		io.WriteString(server, withLength("HTTP/1.1 413 Too Large\r\nKeep-Alive: timeout=5\r\n", "no"))

		expect(w.t, <-result, "413 no")
		w.used()
	})
}

func TestOnlyAFewLargeResponsesAreReadAtOnce(t *testing.T) {
	inWorld(t, "http https", func(w *world) {
		large := withLength(head, strings.Repeat("x", maxBody))
		var results []<-chan string
		written := make(chan net.Conn, largeResponses+1)
		for range cap(written) {
			results = append(results, w.post())
			server := w.accept()
			receive(server)
			go func() {
				io.WriteString(server, large[:len(large)-1])
				written <- server
			}()
		}

		synctest.Wait()
		expect(w.t, len(written), largeResponses)
		w.used() // a small one need not wait

		for range results {
			io.WriteString(<-written, "x")
		}
		for _, result := range results {
			expect(w.t, <-result, "200 with 1048576 bytes")
		}
	})
}

func TestRequestHasItsHeadersUnchanged(t *testing.T) {
	inWorld(t, "http https", func(w *world) {
		to, _ := w.pool.cfg.URL.Parse("/a%2Fb/join?c=d")
		header := []Field{{"Cookie", `a="b c"; d`}, {"User-Agent", "skein"}}
		go w.pool.Send(w.t.Context(), Request{URL: to, Host: "app.example", Header: header, Body: []byte("{}")})

		req := receive(w.accept())
		expect(w.t, fmt.Sprint(req.Method, " ", req.Host, req.RequestURI), "POST app.example/a%2Fb/join?c=d")
		expect(w.t, fmt.Sprint(req.Header),
			`map[Accept-Encoding:[gzip] Connection:[keep-alive] Content-Length:[2] Cookie:[a="b c"; d] User-Agent:[skein]]`)
	})
}

func TestAddressesOfURLs(t *testing.T) {
	for text, want := range map[string]string{
		"http://app":                 "app:80 app",
		"https://app:/":              "app:443 app",
		"http://bücher.test:81":      "xn--bcher-kva.test:81 xn--bcher-kva.test:81",
		"http://[fe80::1%25eth0]:81": "[fe80::1%eth0]:81 [fe80::1]:81",
	} {
		parsed, err := url.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		address, host := addressOf(parsed)
		expect(t, address+" "+host, want)
	}
}

// overSockets runs a test with a server of net/http on the loopback interface.
func overSockets(t *testing.T, protocols string, handler http.HandlerFunc, test func(*testing.T, *Pool)) {
	for protocol := range strings.FieldsSeq(protocols) {
		t.Run(protocol, func(t *testing.T) {
			server := httptest.NewUnstartedServer(handler)
			server.EnableHTTP2 = protocol == "h2"
			cfg := Config{MaxBody: maxBody}
			if protocol == "http" {
				server.Start()
			} else {
				server.StartTLS()
				cfg.TLS = server.Client().Transport.(*http.Transport).TLSClientConfig.Clone
			}
			defer server.Close()

			cfg.URL, _ = url.Parse(server.URL)
			p := New(cfg)
			defer p.Close()
			test(t, p)
		})
	}
}

func TestConcurrentCallsGetTheirOwnResponses(t *testing.T) {
	echo := func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.Header().Set("Keep-Alive", "timeout=60")
		if body[3] == '0' && r.ProtoMajor == 1 {
			w.Header().Set("Connection", "close")
		}
		w.Write(body[:4])
	}

	overSockets(t, "http https h2", echo, func(t *testing.T, p *Pool) {
		var callers sync.WaitGroup
		for caller := range 12 {
			callers.Go(func() {
				for n := range 40 {
					body := fmt.Sprintf("%02d%02d%s", caller, n, strings.Repeat(" ", 200*n))
					expect(t, <-send(t.Context(), p, body), "200 "+body[:4])
				}
			})
		}
		callers.Wait()
	})
}

func TestServerRejectsALargeRequestUnread(t *testing.T) {
	reject := func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusRequestEntityTooLarge) }
	overSockets(t, "http https h2", reject, func(t *testing.T, p *Pool) {
		expect(t, <-send(t.Context(), p, strings.Repeat("x", 4<<20)), "413 ")
	})
}

// Both parsers must agree about each response that both accept.
func FuzzResponsesAreThoseOfNetHTTP(f *testing.F) {
	for _, c := range unusualResponses() {
		if len(c.text) < smallRequest {
			f.Add(c.text)
		}
	}

	f.Fuzz(func(t *testing.T, text string) {
		bodies := newBodyReader(maxBody)
		c := newFastClient(nil, "", bodies)
		c.limited.R = strings.NewReader(text)
		got := c.receive(t.Context())

		resp, err := http.ReadResponse(bufio.NewReader(strings.NewReader(text)), nil)
		if err != nil || resp.StatusCode < http.StatusOK || len(text) > smallRequest {
			return
		}
		defer resp.Body.Close()

		want := bodies.finish(t.Context(), fromStandard(resp)).response
		if got.err != nil {
			t.Fatalf("got %v, want status %d", got.err, want.Status)
		}
		usualVersion := want.Version == "1.1" || want.Version == "1.0"
		if usualVersion && got.response.BodyErr == nil && want.BodyErr == nil {
			expect(t, got.response.Status, want.Status)
			expect(t, string(got.response.Body), string(want.Body))
		}
	})
}
