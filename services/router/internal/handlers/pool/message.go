package pool

import (
	"compress/gzip"
	"context"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Only a few calls read more than smallResponse bytes at the same time. Otherwise a backend with endless responses
// would cost the maximum size for each concurrent call.
const (
	smallResponse  = 64 << 10
	largeResponses = 8
)

// maxHead limits the bytes of a response before its body, including those of informational responses.
const maxHead = 64 << 10

// Request is a POST request. It offers gzip, and its response is decompressed.
type Request struct {
	URL    *url.URL // has the scheme and the host of the pool
	Host   string   // replaces the URL's host in the header, unless it is empty
	Header []Field  // must be valid, and have none that concerns the connection, the length or the encoding
	Body   []byte   // must never change, because net/http can still read it after the call

	Connected *atomic.Bool // is set as soon as the backend may have the request; may be nil
}

// Field is one header, with its canonical name.
type Field struct{ Name, Value string }

// Response is a final response.
type Response struct {
	Status  int
	Version string      // of HTTP: 1.0, 1.1 or 2
	Header  http.Header // may be nil after a success

	// Body has up to one byte more than [Config.MaxBody] after a success, and otherwise at most 64 KiB.
	Body     []byte
	BodyErr  error // why the body has not ended
	Unframed bool  // only the end of the connection has ended the body, so it may be cut
}

// Success reports whether the status is from 200 to 299.
func (r Response) Success() bool { return r.Status/100 == 2 }

// incoming is a response whose body has not been read.
type incoming struct {
	response Response
	body     io.Reader
	length   int64 // negative if it is unknown
	encoding string
	closes   bool          // the connection ends with it
	stated   time.Duration // in the header Keep-Alive; otherwise 0
}

// bodyReader reads the bodies of one backend within their limits. It may be used concurrently.
type bodyReader struct {
	maxBody   int64
	large     chan struct{} // has an element for each large response that is being read
	inflaters sync.Pool     // of *gzip.Reader, each of which has a window of 32 KiB
}

func newBodyReader(maxBody int64) *bodyReader {
	return &bodyReader{maxBody: maxBody, large: make(chan struct{}, largeResponses)}
}

// finish reads the body of a response.
func (b *bodyReader) finish(ctx context.Context, in incoming) result {
	body, err := b.read(ctx, in)
	complete := err == io.EOF //nolint:errorlint // the error of a cut chunk can wrap it

	in.response.Body = body
	if !complete {
		in.response.BodyErr = err
	}
	final := in.response.Status >= http.StatusOK
	return result{response: in.response, reusable: complete && final && !in.closes, stated: in.stated}
}

// read returns [io.EOF] at the end of the body, and nil if it stops at a limit.
func (b *bodyReader) read(ctx context.Context, in incoming) ([]byte, error) {
	source := in.body
	if in.length != 0 && strings.EqualFold(in.encoding, "gzip") {
		inflater, pooled := b.inflaters.Get().(*gzip.Reader)
		if !pooled {
			inflater = new(gzip.Reader)
		}
		defer b.inflaters.Put(inflater)

		if err := inflater.Reset(source); err != nil {
			return nil, err
		}
		source = inflater
	}

	var body []byte
	if in.length >= 0 {
		body = make([]byte, 0, min(in.length, smallResponse)+1) // the further byte lets a read report the end
	}
	body, err := readUpTo(source, body, smallResponse)
	if err != nil || !in.response.Success() {
		return body, err
	}

	select {
	case b.large <- struct{}{}:
		defer func() { <-b.large }()
		return readUpTo(source, body, b.maxBody+1)
	case <-ctx.Done():
		return body, ctx.Err()
	}
}

// readUpTo appends to body until the source returns an error, or body has limit bytes.
func readUpTo(source io.Reader, body []byte, limit int64) ([]byte, error) {
	const leastGrowth = 512
	for int64(len(body)) < limit {
		if len(body) == cap(body) {
			body = slices.Grow(body, max(len(body), leastGrowth))
		}

		n, err := source.Read(body[len(body):min(int64(cap(body)), limit)])
		body = body[:len(body)+n]
		if err != nil {
			return body, err
		}
	}
	return body, nil
}
