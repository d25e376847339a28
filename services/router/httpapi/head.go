package httpapi

import (
	"bufio"
	"bytes"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"
)

// usualLines leaves a longer head to [http.Server], which limits the number of its values since Go 1.27.
const usualLines = 100

// usual reports whether a request is a unary POST call that needs none of the rarer features of HTTP. Its
// response has a Content-Length, and leaves the connection open.
func usual(r *http.Request) bool {
	to, known := routes[r.RequestURI]
	unaryPost := known && !to.get && to.streamRequest == nil
	if r.Proto != "HTTP/1.1" || !unaryPost || r.Method != http.MethodPost {
		return false
	}

	h := r.Header
	connection := h["Connection"]
	asksKeepAlive := len(connection) == 1 && strings.EqualFold(connection[0], "keep-alive")
	staysOpen := connection == nil || asksKeepAlive
	return usualLength(r.ContentLength) && h["Content-Encoding"] == nil && h["Expect"] == nil && staysOpen
}

// usualLength is false for chunks, which have the length -1.
func usualLength(n int64) bool { return n > 0 && n <= laneBody }

// heads reads the request lines and headers of one connection with the parser of net/http. Most
// backends repeat their head with another length, so it remembers the latest one.
type heads struct {
	source bytes.Reader
	reader *bufio.Reader

	latest        *http.Request // nil for none
	before, after []byte        // the head of latest around the digits of its length
}

func newHeads() *heads {
	h := &heads{}
	h.reader = bufio.NewReaderSize(&h.source, 1<<10)
	return h
}

// parse returns the request at the start of data without its body, and the size of its head. It returns
// nil unless the head is complete, valid and [usual]. So it never has to explain an error. The request
// is valid until the next call.
func (h *heads) parse(data []byte) (_ *http.Request, size int) {
	size = h.repeats(data)
	if size > 0 {
		return h.latest, size
	}

	h.source.Reset(data)
	h.reader.Reset(&h.source)
	r, err := http.ReadRequest(h.reader)
	if err != nil || !usual(r) || !valid(r) {
		return nil, 0
	}

	size = len(data) - h.source.Len() - h.reader.Buffered()
	if bytes.Count(data[:size], []byte("\n")) > usualLines {
		return nil, 0
	}

	h.remember(r, data[:size])
	return r, size
}

const lengthHeader = "Content-Length"

// remember keeps a head that has its length in exactly one place.
func (h *heads) remember(r *http.Request, head []byte) {
	h.latest = nil

	digits := []byte(r.Header.Get(lengthHeader))
	offset := 0
	start := -1
	places := 0
	for line := range bytes.Lines(head) {
		if name, _, _ := bytes.Cut(line, []byte(":")); bytes.EqualFold(name, []byte(lengthHeader)) {
			places++
			if i := bytes.Index(line, digits); i >= 0 {
				start = offset + i
			}
		}
		offset += len(line)
	}

	if places == 1 && start >= 0 {
		h.latest = r
		h.before = append(h.before[:0], head[:start]...)
		h.after = append(h.after[:0], head[start+len(digits):]...)
	}
}

// repeats returns the size of the head in data, if that is the latest one with any usual length. Otherwise it returns 0.
func (h *heads) repeats(data []byte) (size int) {
	rest, same := bytes.CutPrefix(data, h.before)
	if h.latest == nil || !same {
		return 0
	}

	behind := bytes.TrimLeft(rest, "0123456789")
	digits := string(rest[:len(rest)-len(behind)])
	length, err := strconv.ParseInt(digits, 10, 64)
	if err != nil || !usualLength(length) || !bytes.HasPrefix(behind, h.after) {
		return 0
	}

	h.latest.ContentLength = length
	h.latest.Header[lengthHeader][0] = digits
	return len(h.before) + len(digits) + len(h.after)
}

// valid has the checks that [http.Server] adds to those of its parser.
func valid(r *http.Request) bool {
	invalidValue := func(v string) bool { return !httpguts.ValidHeaderFieldValue(v) }
	for name, values := range r.Header {
		if !httpguts.ValidHeaderFieldName(name) || slices.ContainsFunc(values, invalidValue) {
			return false
		}
	}
	return r.Host != "" && httpguts.ValidHostHeader(r.Host)
}
