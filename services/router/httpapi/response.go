package httpapi

import (
	"bytes"
	"cmp"
	"net"
	"net/http"
	"strconv"
	"time"
)

// response collects what the handler of a lane writes. The handler sets Content-Length and Content-Type.
type response struct {
	header     http.Header
	status     int
	body, text bytes.Buffer
	date       string // header of the last response
	second     int64  // of date
}

// Header implements [http.ResponseWriter].
func (r *response) Header() http.Header { return r.header }

// WriteHeader implements [http.ResponseWriter].
func (r *response) WriteHeader(status int) { r.status = status }

// Write implements [http.ResponseWriter].
func (r *response) Write(p []byte) (int, error) { return r.body.Write(p) }

// send writes the response with one system call, and empties it for the next request.
func (r *response) send(conn net.Conn, last bool) error {
	status := cmp.Or(r.status, http.StatusOK)
	code := strconv.Itoa(status)
	r.text.WriteString("HTTP/1.1 " + code + " " + cmp.Or(http.StatusText(status), "status code "+code) + "\r\n")
	_ = r.header.Write(&r.text) // a buffer has no errors

	if now := time.Now(); now.Unix() != r.second {
		r.date = "Date: " + now.UTC().Format(http.TimeFormat)
		r.second = now.Unix()
	}
	r.text.WriteString(r.date)
	if last {
		r.text.WriteString("\r\nConnection: close")
	}

	r.text.WriteString("\r\n\r\n")
	r.text.Write(r.body.Bytes())
	_, err := conn.Write(r.text.Bytes())

	clear(r.header)
	r.status = 0
	r.body.Reset()
	r.text.Reset()
	if r.text.Cap() > laneBytes { // the errors of a batch can be much larger than its request
		*r = response{header: r.header}
	}
	return err
}
