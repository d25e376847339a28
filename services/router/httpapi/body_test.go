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

func TestParametersMustBeUTF8(t *testing.T) {
	if got, text := serve(t, &backend{}).call(t, "GET", "/v1/history?topic=caf%e9", ""); got != 400 || !strings.Contains(text, "topic: must be UTF-8") {
		t.Errorf("got %d %s", got, text)
	}
}
