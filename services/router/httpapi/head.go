package httpapi

import (
	"bytes"
	"net/http"
	"strconv"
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
	return r.ContentLength > 0 && r.ContentLength <= laneBody &&
		h["Transfer-Encoding"] == nil && h["Content-Encoding"] == nil && h["Expect"] == nil &&
		(connection == nil || len(connection) == 1 && strings.EqualFold(connection[0], "keep-alive"))
}

// head is the request line and the headers of a request. Each request of a connection uses the same memory.
type head struct {
	request *http.Request
	values  []string // of the headers
}

// parse reads the head of the request at the start of data, and returns its size. It returns 0 unless the
// head is complete and [usual], and has only one possible meaning. So it never has to explain an error.
func (h *head) parse(data []byte) (size int) {
	end := bytes.Index(data, []byte("\r\n\r\n"))
	if end < 0 {
		return 0
	}
	r := h.request
	first, lines, _ := strings.Cut(string(data[:end]), "\r\n")
	r.Method, first, _ = strings.Cut(first, " ")
	r.RequestURI, r.Proto, _ = strings.Cut(first, " ")
	r.URL.Path, r.Host, h.values = r.RequestURI, "", h.values[:0]
	clear(r.Header)
	for line := range strings.SplitSeq(lines, "\r\n") {
		if !h.add(line) {
			return 0
		}
	}
	length, err := strconv.ParseUint(r.Header.Get("Content-Length"), 10, 31)
	r.ContentLength = int64(length)
	if err != nil || r.Host == "" || !usual(r) {
		return 0
	}
	return end + len("\r\n\r\n")
}

// add reports whether a line is a valid header that the request does not have yet.
func (h *head) add(line string) bool {
	name, value, found := strings.Cut(line, ":")
	if !found || !httpguts.ValidHeaderFieldName(name) || !printableASCII(value) {
		return false
	}
	r := h.request
	name, value = http.CanonicalHeaderKey(name), strings.TrimSpace(value)
	if name == "Host" {
		repeated := r.Host != ""
		r.Host = value
		return !repeated && value != "" && httpguts.ValidHostHeader(value)
	}
	if r.Header[name] != nil {
		return false
	}
	n := len(h.values)
	h.values = append(h.values, value)
	r.Header[name] = h.values[n : n+1 : n+1]
	return true
}
