package httpapi_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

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
