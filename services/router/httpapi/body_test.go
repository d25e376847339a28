package httpapi_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/internal/limits"
	"github.com/skein-mesh/skein/services/router/httpapi"
)

// The received part of each body is a valid request.
func TestOnlyCompleteBodiesArePublished(t *testing.T) {
	const message = `{"topic":"t","event":"e"}`
	length := func(n int) string { return fmt.Sprintf("Content-Length: %d\r\n\r\n", n) }
	chunk := func(s string) string { return fmt.Sprintf("Transfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n", len(s), s) }
	largest := message + strings.Repeat(" ", httpapi.MaxBody-len(message))
	for name, c := range map[string]struct {
		rest   string
		status int
	}{
		"the largest":           {length(len(largest)) + largest, 200},
		"the largest in chunks": {chunk(largest) + "0\r\n\r\n", 200},
		"cut":                   {length(len(message)+1) + message, 400},
		"cut before the end":    {chunk(message), 400},
		"cut in the trailer":    {chunk(message) + "0\r\n", 400},
		"compressed":            {"Content-Encoding: gzip\r\n" + length(len(message)) + message, 415},
		"announced too large":   {length(1<<40) + message, 413},
		"sent before reading":   {length(2*len(largest)) + largest + largest, 413},
		"too large in chunks":   {chunk(largest+" ") + "0\r\n\r\n", 413},
	} {
		t.Run(name, func(t *testing.T) {
			b := &backend{}
			host := strings.TrimPrefix(serve(t, b).url, "http://")
			conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", host)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = conn.Close() }()
			if _, err := io.WriteString(conn, "POST /v1/publish HTTP/1.1\r\nHost: "+host+"\r\n"+c.rest); err != nil {
				t.Fatal(err)
			}
			if c.status == http.StatusBadRequest {
				_ = conn.(*net.TCPConn).CloseWrite()
			}
			resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
			if err != nil {
				t.Fatal(err)
			}
			_ = resp.Body.Close()
			if published, _ := b.last(); resp.StatusCode != c.status || (published != nil) != (c.status == http.StatusOK) {
				t.Errorf("got %s, and published %v", resp.Status, published)
			}
		})
	}
}

func TestBodiesShareTheBudgetOfTheProcess(t *testing.T) {
	const message = `{"topic":"t","event":"e"}`
	b := &backend{budget: grpccall.NewBudget(1)} // has no room for waiting
	s, others := serve(t, b), grpccall.Claim{Of: b.budget}
	large := message + strings.Repeat(" ", 1<<20)
	for body, want := range map[string]int{large: 200, large + "?": 400} {
		if got, text := s.call(t, "POST", "/v1/publish", body); got != want {
			t.Errorf("got %d %s, want %d", got, text, want)
		}
	}
	if err := others.Grow(t.Context(), limits.Request, 1); err != nil {
		t.Fatalf("the requests have kept their room: %v", err)
	}
	if got, text := s.call(t, "POST", "/v1/publish", large); got != 429 || !strings.Contains(text, "NOT_PUBLISHED") {
		t.Errorf("a large request got %d %s", got, text)
	}
	if got, text := s.call(t, "POST", "/v1/publish", large[:grpccall.MediumRequest]); got != 200 {
		t.Errorf("a medium request got %d %s", got, text)
	}
}

func TestRequestsAreChargedByTheirItems(t *testing.T) {
	b := &backend{budget: grpccall.NewBudget(1)} // has no room for waiting
	s := serve(t, b)
	list := func(name, item string, n int) string {
		return fmt.Sprintf(`{%q:[%s]}`, name, strings.Repeat(item+",", n-1)+item)
	}
	bodies := map[string]func(n int) string{
		"/v1/publish/ordered": func(n int) string { return strings.Repeat("1\n", n) },
		"/v1/publish/batch":   func(n int) string { return list("messages", "{}", n) },
		"/v1/presence/count":  func(n int) string { return list("topics", `"t"`, n) },
		"/v1/presence/online": func(n int) string { return list("keys", "1", n) },
	}
	expect := func(path string, items int, admitted bool) {
		t.Helper()
		if got, text := s.call(t, "POST", path, bodies[path](items)); (got != 429) != admitted {
			t.Errorf("%s with %d items got %d %.200s", path, items, got, text)
		}
	}

	if err := (&grpccall.Claim{Of: b.budget}).Grow(t.Context(), limits.Request, 1); err != nil {
		t.Fatal(err)
	}
	for path := range bodies {
		expect(path, 10, true)
		expect(path, limits.List, false)
	}
}

func TestAResponseKeepsTheRoomOfItsRequestUntilItIsRead(t *testing.T) {
	b := &backend{budget: grpccall.NewBudget(1)}
	s, others := serve(t, b), grpccall.Claim{Of: b.budget}
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", strings.TrimPrefix(s.url, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()

	// The response has 6 MB, which is more than the kernel buffers.
	_ = conn.(*net.TCPConn).SetReadBuffer(4 << 10)
	body := strings.Repeat("1\n", 330_000)
	fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s", orderedPath, len(body), body)
	if line := nextLine(t, bufio.NewReader(conn)); !strings.Contains(line, "422") {
		t.Fatalf("got %s, want 422", line)
	}
	if err := others.Grow(t.Context(), 1<<20, 1); err == nil {
		t.Error("the unread response takes no room")
	}
}

func TestParametersMustBeUTF8(t *testing.T) {
	if got, text := serve(t, &backend{}).call(t, "GET", "/v1/history?topic=caf%e9", ""); got != 400 || !strings.Contains(text, "topic: must be UTF-8") {
		t.Errorf("got %d %s", got, text)
	}
}
