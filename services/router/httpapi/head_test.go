package httpapi

import (
	"bufio"
	"bytes"
	"io"
	"net/http"
	"net/url"
	"reflect"
	"testing"
)

func newHead() *head { return &head{request: &http.Request{URL: new(url.URL), Header: http.Header{}}} }

// usualHeads are what libraries send.
var usualHeads = map[string]string{
	"curl":   "Host: 127.0.0.1:5002\r\nUser-Agent: curl/8.5.0\r\nAccept: */*\r\nContent-Length: 2\r\nContent-Type: application/x-www-form-urlencoded",
	"fetch":  "host: router\r\nconnection: keep-alive\r\ncontent-type: application/json\r\naccept-language: *\r\nsec-fetch-mode: cors\r\ncontent-length: 2",
	"OkHttp": "Authorization: Bearer k\r\nContent-Length: 2\r\nHost: [::1]:5002\r\nConnection: Keep-Alive\r\nAccept-Encoding: gzip",
	"spaces": "Host:router  \r\nContent-Length:   002\r\nTracestate:",
}

func TestHeadsOfLibrariesAreUsual(t *testing.T) {
	for name, headers := range usualHeads {
		text := "POST /v1/publish HTTP/1.1\r\n" + headers + "\r\n\r\n"
		if size := newHead().parse([]byte(text + "{}")); size != len(text) {
			t.Errorf("%s: got %d bytes, want %d", name, size, len(text))
		}
	}
}

// A head that a lane accepts has the same end and the same meaning for net/http.
func FuzzHead(f *testing.F) {
	for _, headers := range usualHeads {
		for _, further := range []string{
			"", "\r\nTransfer-Encoding: chunked", "\r\nContent-Length: 3", "\r\nHost: b", "\r\nA: 1\r\na: 2", "\r\nA: 1\r\n 2", "\r\nA: 1\nB: 2", "\r\nA : 1", "\n\nA: 1",
		} {
			f.Add([]byte("POST /v1/publish/batch HTTP/1.1\r\n" + headers + further + "\r\n\r\n{}"))
		}
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		h := newHead()
		h.parse([]byte("POST /v1/publish HTTP/1.1\r\nHost: before\r\nAuthorization: before\r\nContent-Length: 9\r\n\r\n"))
		size := h.parse(data)
		if size == 0 {
			return
		}
		rest := bufio.NewReader(bytes.NewReader(data[:size]))
		want, err := http.ReadRequest(rest)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := rest.Peek(1); err != io.EOF { //nolint:errorlint // not wrapped
			t.Error("net/http finds an earlier end")
		}
		meaning := func(r *http.Request) []any {
			r.Header.Del("Cache-Control") // net/http derives it from Pragma
			return []any{r.Method, *r.URL, r.Proto, r.Host, r.Header, r.ContentLength, r.Close, r.TransferEncoding}
		}
		if got, want := meaning(h.request), meaning(want); !reflect.DeepEqual(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}
