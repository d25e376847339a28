package httpapi

import (
	"bufio"
	"bytes"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"
)

// The routes of publishes.
const (
	publishPath = "/v1/publish"
	batchPath   = "/v1/publish/batch"
)

// usual reports whether a request is a publish that needs none of the rarer features of HTTP. Its
// response has a Content-Length, and leaves the connection open.
func usual(r *http.Request) bool {
	if r.Proto != "HTTP/1.1" || r.RequestURI != publishPath && r.RequestURI != batchPath || !direct(r) {
		return false
	}
	h := r.Header
	connection := h["Connection"]
	return r.ContentLength > 0 && r.ContentLength <= laneBody && // chunks have no length
		h["Content-Encoding"] == nil && h["Expect"] == nil &&
		(connection == nil || len(connection) == 1 && strings.EqualFold(connection[0], "keep-alive"))
}

// heads reads the request line and the headers of requests with the parser of net/http.
type heads struct {
	source bytes.Reader
	reader *bufio.Reader
}

func newHeads() *heads {
	h := &heads{}
	h.reader = bufio.NewReaderSize(&h.source, 1<<10)
	return h
}

// parse returns the request at the start of data without its body, and the size of its head. It returns
// nil unless the head is complete, valid and [usual]. So it never has to explain an error.
func (h *heads) parse(data []byte) (_ *http.Request, size int) {
	h.source.Reset(data)
	h.reader.Reset(&h.source)
	r, err := http.ReadRequest(h.reader)
	if err != nil || !usual(r) || !valid(r) {
		return nil, 0
	}
	return r, len(data) - h.source.Len() - h.reader.Buffered()
}

// valid has the checks that [http.Server] adds to those of its parser.
func valid(r *http.Request) bool {
	for name, values := range r.Header {
		if !httpguts.ValidHeaderFieldName(name) || slices.ContainsFunc(values, func(v string) bool { return !httpguts.ValidHeaderFieldValue(v) }) {
			return false
		}
	}
	return r.Host != "" && httpguts.ValidHostHeader(r.Host)
}
