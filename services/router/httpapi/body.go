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

	"github.com/skein-mesh/skein/internal/grpccall"
)

// readBody reads the request body. After an error it keeps the read deadline, so that
// the server does not wait for the rest of the body.
func readBody(w http.ResponseWriter, r *http.Request, claim *grpccall.Claim, limit int64, within time.Duration) ([]byte, error) {
	if r.ContentLength == 0 {
		return nil, nil
	}
	if _, received := r.Body.(wholeBody); received { // by a lane
		return readAll(r.Body)
	}

	control := http.NewResponseController(w)
	deadline := time.Now().Add(within)
	_ = control.SetReadDeadline(deadline) // the writers of tests do not support deadlines
	if coding := r.Header.Get("Content-Encoding"); coding != "" && !strings.EqualFold(coding, "identity") {
		return nil, httpError{http.StatusUnsupportedMediaType, status.Error(codes.InvalidArgument, "the request body is compressed; send it without Content-Encoding")}
	}

	var refused error
	body, err := grpccall.ReadBody(r.Body, limit, r.ContentLength, func(size, buffered int64) error {
		left := time.Until(deadline) // waiting for room is not the fault of the sender
		_ = control.SetReadDeadline(time.Time{})
		refused = claim.Grow(r.Context(), size, buffered)
		deadline = time.Now().Add(left)
		_ = control.SetReadDeadline(deadline)
		return refused
	})

	switch {
	case err == nil:
		_ = control.SetReadDeadline(time.Time{})
	case refused != nil:
		return nil, refused
	case errors.Is(err, grpccall.ErrTooLarge):
		return nil, httpError{http.StatusRequestEntityTooLarge, status.Errorf(codes.ResourceExhausted, "the request body is larger than %d bytes", limit)}
	default:
		return nil, status.Errorf(codes.InvalidArgument, "cannot read the request body: %v", err)
	}
	return body, nil
}

// lingerTime is the silence after which the rest of a rejected body is no longer awaited.
const lingerTime = time.Second

// rejectBody calls respond at once, and then discards the body for at most the given time. Many clients read the
// response only after they have sent everything, and would otherwise report a broken connection.
func rejectBody(w http.ResponseWriter, r *http.Request, within time.Duration, respond func()) {
	control := http.NewResponseController(w)
	w.Header().Set("Connection", "close")
	duplexErr := control.EnableFullDuplex()
	respond()
	if duplexErr != nil {
		return
	}
	if err := control.Flush(); err != nil {
		return
	}

	dropped := make([]byte, 16<<10)
	for end := time.Now().Add(within); time.Now().Before(end); {
		if err := control.SetReadDeadline(time.Now().Add(lingerTime)); err != nil {
			return
		}
		if _, err := r.Body.Read(dropped); err != nil { // the connection closes in any case
			return
		}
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
