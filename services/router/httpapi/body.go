package httpapi

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// readBody reads the request body. After an error it keeps the read deadline, so that
// the server does not wait for the rest of the body.
func readBody(w http.ResponseWriter, r *http.Request, limit int64, within time.Duration) ([]byte, error) {
	if r.ContentLength == 0 {
		return nil, nil
	}
	if _, received := r.Body.(wholeBody); received { // by a lane
		return readAll(r.Body)
	}
	control := http.NewResponseController(w)
	// The writers of tests do not support deadlines.
	_ = control.SetReadDeadline(time.Now().Add(within))
	if coding := r.Header.Get("Content-Encoding"); coding != "" && !strings.EqualFold(coding, "identity") {
		return nil, httpError{http.StatusUnsupportedMediaType, status.Error(codes.InvalidArgument, "the request body is compressed; send it without Content-Encoding")}
	}
	body, err := readUpTo(http.MaxBytesReader(w, r.Body, limit), limit, r.ContentLength)
	var large *http.MaxBytesError
	switch {
	case err == nil:
		_ = control.SetReadDeadline(time.Time{})
	case errors.As(err, &large):
		return nil, httpError{http.StatusRequestEntityTooLarge, status.Errorf(codes.ResourceExhausted, "the request body is larger than %d bytes", limit)}
	default:
		return nil, status.Errorf(codes.InvalidArgument, "cannot read the request body: %v", err)
	}
	return body, nil
}

// readUpTo reads a body that fails above limit bytes. length is -1 if it is unknown. The
// buffer grows with the received data. Unlike [io.ReadAll], it never needs twice the size of
// a large body.
func readUpTo(r io.Reader, limit, length int64) ([]byte, error) {
	if length > limit {
		return nil, &http.MaxBytesError{Limit: limit}
	}
	if length < 0 {
		length = limit
	}
	var body []byte
	for {
		if len(body) == cap(body) {
			size := max(4*int64(len(body)), 8<<10)
			if size >= length {
				size = length + 1 // a read needs room to report the end
			}
			body = append(make([]byte, 0, size), body...)
		}
		n, err := r.Read(body[len(body):cap(body)])
		body = body[:len(body)+n]
		if err == io.EOF {
			return body, nil
		} else if err != nil {
			return nil, err
		}
	}
}

// Limits for discarding the rest of a rejected body.
const (
	lingerTime  = time.Second
	lingerBytes = 4 * MaxBody
)

// rejectBody calls respond at once, and then discards the body. Many clients read the response
// only after they have sent everything, and would otherwise report a broken connection.
func rejectBody(w http.ResponseWriter, r *http.Request, respond func()) {
	control := http.NewResponseController(w)
	w.Header().Set("Connection", "close")
	duplex := control.EnableFullDuplex()
	respond()
	if duplex == nil && control.Flush() == nil && control.SetReadDeadline(time.Now().Add(lingerTime)) == nil {
		_, _ = io.CopyN(io.Discard, r.Body, lingerBytes) // the connection closes in any case
	}
}

// wholeBody is a body that is in memory.
type wholeBody struct{ *bytes.Buffer }

// Close implements [io.Closer].
func (wholeBody) Close() error { return nil }

// readAll is [io.ReadAll], but takes the memory of a [wholeBody] instead of copying it.
func readAll(r io.Reader) ([]byte, error) {
	body, ok := r.(wholeBody)
	if !ok {
		return io.ReadAll(r)
	}
	text := body.Bytes()
	*body.Buffer = bytes.Buffer{} // a subscription must not keep it
	return text, nil
}
