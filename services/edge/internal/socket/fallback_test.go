package socket_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/services/edge/internal/socket"
)

// The server allocates memory for received data, not for the announced Content-Length.
func TestAnnouncedBodyTakesNoMemory(t *testing.T) {
	const clients, announced = 50, 1 << 20
	received := make(chan string, clients)
	s := start(t, socket.Options{Fallback: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		first := make([]byte, 5)
		n, _ := io.ReadFull(r.Body, first)
		received <- fmt.Sprint(string(first[:n]), " of ", r.ContentLength)
	})})
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	// The server reads up to 8 KiB before it calls the handler.
	request := fmt.Sprintf("POST /demo HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\nhello%s", announced, strings.Repeat("x", 8<<10))
	for range clients {
		conn, err := net.Dial("tcp", s.addr)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		if _, err := io.WriteString(conn, request); err != nil {
			t.Fatal(err)
		}
	}
	for range clients {
		if got := <-received; got != "hello of 1048576" {
			t.Errorf("the handler read %q", got)
		}
	}
	runtime.ReadMemStats(&after)
	if used := after.TotalAlloc - before.TotalAlloc; used > clients*announced/4 {
		t.Errorf("%d bytes allocated for %d bytes received", used, clients*len(request))
	}
}

func TestUnreadableRequestReachesNoHandler(t *testing.T) {
	s := start(t, socket.Options{Fallback: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("the handler got %s %s", r.Method, r.URL)
	})})
	for header, want := range map[string]int{
		"Content-Length: many":                  http.StatusBadRequest,
		"Cookie: " + strings.Repeat("x", 33000): http.StatusRequestHeaderFieldsTooLarge,
	} {
		resp, _ := call(t, s, "POST /demo HTTP/1.1\r\nHost: a\r\n"+header+"\r\n\r\n")
		if resp.StatusCode != want {
			t.Errorf("%.20s: got %s, want %d", header, resp.Status, want)
		}
	}
}

// The part of a body that the handler does not read must not be parsed as the next
// request.
func TestUnreadBodyIsSkipped(t *testing.T) {
	s := start(t, socket.Options{Fallback: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, r.URL.Path)
	})})
	conn, err := net.Dial("tcp", s.addr)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	_ = conn.SetDeadline(time.Now().Add(timeout))
	const smuggled = "GET /smuggled HTTP/1.1\r\nHost: a\r\n\r\n"
	if _, err := fmt.Fprintf(conn, "POST /first HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n%sGET /second HTTP/1.1\r\nHost: a\r\n\r\n", len(smuggled), smuggled); err != nil {
		t.Fatal(err)
	}
	in := bufio.NewReader(conn)
	for _, want := range []string{"/first", "/second"} {
		resp, err := http.ReadResponse(in, nil)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if err != nil || string(body) != want {
			t.Errorf("got %q, %v, want %q", body, err, want)
		}
	}
}

// A handler gets an error for a body that ends at any point before its end. Otherwise an
// interrupted upload would be published.
func TestCutBodyIsAnError(t *testing.T) {
	const head = "POST / HTTP/1.1\r\nHost: a\r\n"
	content := strings.Repeat("x", 20_000)
	s := start(t, socket.Options{Fallback: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, err := io.ReadAll(r.Body); err != nil {
			w.WriteHeader(http.StatusBadRequest)
		}
	})})
	for name, request := range map[string]string{
		"length":   head + "Content-Length: 20000\r\n\r\n" + content,
		"HTTP/1.0": "POST / HTTP/1.0\r\nContent-Length: 20000\r\n\r\n" + content,
		"chunks":   head + "Transfer-Encoding: chunked\r\n\r\n4e20\r\n" + content + "\r\n10;a\r\n" + content[:16] + "\r\n0\r\nA: b\r\n\r\n",
	} {
		missing := []int{len(content), len(content) - 8<<10, 5000}
		for n := range 45 {
			missing = append(missing, n)
		}
		for _, n := range missing {
			if accepted := statusOf(t, s.addr, request[:len(request)-n]) == http.StatusOK; accepted != (n == 0) {
				t.Errorf("%s without its last %d bytes is accepted: %v", name, n, accepted)
			}
		}
	}
}

// statusOf sends a request and then ends its side of the connection. It returns 0 if the
// server does not respond.
func statusOf(t *testing.T, addr, request string) int {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	_ = conn.SetDeadline(time.Now().Add(timeout))
	if _, err := io.WriteString(conn, request); err != nil {
		t.Fatal(err)
	}
	_ = conn.(*net.TCPConn).CloseWrite()
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return 0
	}
	_ = resp.Body.Close()
	return resp.StatusCode
}
