package sse

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/services/edge/internal/backoff"
	"github.com/skein-mesh/skein/services/edge/internal/rights"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
)

// MaxTopics limits the topics of a stream, so that its id fits into the 8 KiB that many proxies
// allow for a header.
const MaxTopics = 200

// Parameters of the request that are not passed to joins.
const (
	topicParam     = "topic"
	idParam        = "last_event_id" // the page continues an earlier stream
	reconnectParam = "lastEventId"   // event-source-polyfill sends it instead of the header
)

const mediaType = "text/event-stream"

// Minimum times until EventSource connects again. It has no backoff.
const (
	retryAfterMove    = 250 * time.Millisecond
	retryOtherwise    = time.Second
	retryAfterRefusal = 10 * time.Second
)

// Counts has the results of the requests for streams. A canary compares them, because it learns from nothing else
// that a client has given up.
type Counts struct {
	Accepted atomic.Uint64
	Stopped  atomic.Uint64 // requests of EventSource that got an error status
}

// Request is a request for a stream, until it has a response.
type Request struct {
	topics  topics
	params  url.Values
	resumes bool   // the request has an id
	id      []byte // of a client that reconnects, as from [topics.appendID]; nil for none
	headers http.Header
	framing framing
	counts  *Counts

	identifies bool // the client wants the reason of a rejection, which EventSource hides
}

// NewRequest returns a request that can only be refused until [Request.Parse] accepts it.
// chunks says whether the client speaks HTTP/1.1.
func NewRequest(headers http.Header, chunks bool, counts *Counts) *Request {
	return &Request{headers: headers, framing: framing{chunks}, counts: counts}
}

// Parse reads the topics and their cursors. It returns the response if no stream follows.
func (r *Request) Parse(method string, hello *transport.Request) backoff.Refusal {
	bad := func(status int, format string, args ...any) backoff.Refusal {
		return backoff.Refusal{Status: status, Body: fmt.Sprintf(format, args...)}
	}

	switch {
	case method == http.MethodOptions:
		return backoff.Refusal{Status: http.StatusNoContent}
	case method != http.MethodGet:
		return bad(http.StatusMethodNotAllowed, "use GET")
	}

	hidden := r.hidesOrigin(hello)
	names := hello.Params[topicParam]
	switch {
	case hidden:
		return bad(http.StatusForbidden, transport.ReasonOrigin)
	case len(names) == 0:
		return bad(http.StatusBadRequest, "the parameter topic is required")
	case len(names) > MaxTopics:
		return bad(http.StatusBadRequest, "a stream can have at most %d topics, got %d", MaxTopics, len(names))
	}

	r.topics = make(topics, 0, len(names))
	for _, name := range names {
		if err := channel.ValidateTopic(name); err != nil {
			return bad(http.StatusBadRequest, "%v", err)
		}
		if t := newTopic(name); r.topics.find([]byte(t.name)) == nil {
			r.topics = append(r.topics, t)
		}
	}

	r.resume(hello.Params)
	if r.topics.open() == 0 {
		return backoff.Refusal{Status: http.StatusNoContent} // stops EventSource
	}
	r.params = hello.Params
	r.identifies = hello.Params.Has(rights.IdentifyParam)
	return backoff.Refusal{}
}

// resume takes the cursors from the latest id of the request. A reconnect repeats the parameters of the
// first request, and clients append a newer id to them.
func (r *Request) resume(params url.Values) {
	last := func(name string) (id string) {
		for _, value := range params[name] {
			id = cmp.Or(value, id)
		}
		return id
	}

	if id := cmp.Or(r.headers.Get("Last-Event-Id"), last(reconnectParam)); id != "" {
		r.topics.resume(id, true)
		r.resumes = true
		r.id = r.topics.appendID(nil)
	} else if id := last(idParam); id != "" {
		r.topics.resume(id, false)
		r.resumes = true
	}
}

// encodeParams returns the parameters of all joins, each followed by a comma. A token that the
// connection has already is left out, because each channel would verify and keep it again.
func (r *Request) encodeParams(hasToken bool) (params []byte) {
	for name, values := range r.params {
		isToken := name == "token" || name == "access_token"
		isOwn := name == topicParam || name == idParam || name == reconnectParam || name == "_skein"
		repeatsToken := isToken && hasToken
		if !isOwn && !repeatsToken {
			params = append(phx.AppendText(params, name), ':')
			params = append(phx.AppendText(params, values[len(values)-1]), ',')
		}
	}
	return params
}

// join returns the message that joins the topic at the cursor of the client.
func (t *topic) join(params []byte) []byte {
	since := phx.Null
	if t.at.Epoch != 0 {
		since = phx.Text(t.at.String())
	}
	return fmt.Appendf(nil, `["1","1",%s,"phx_join",{%s"_skein":{"since":%s}}]`, t.name, params, since)
}

// size returns the approximate memory of the request and its joins, in bytes.
func (r *Request) size() int {
	const (
		join   = 1 << 10 // without its parameters, which the session counts
		copies = 3       // of a parameter: in the URL, parsed, and encoded for joins
	)

	bytes := join * len(r.topics)
	for name, values := range r.params {
		for _, value := range values {
			bytes += copies * (len(name) + len(value))
		}
	}
	for name, values := range r.headers {
		for _, value := range values {
			bytes += len(name) + len(value)
		}
	}
	return bytes
}

// Refuse returns the complete HTTP response for a refusal.
func (r *Request) Refuse(refusal backoff.Refusal) []byte {
	return r.refuse(refusal, phx.Null)
}

// refuse is Refuse for the topic with the given name, or null for none. EventSource never connects again after an error
// status, so it receives a temporary failure as a short stream. Status 204 also serves as the CORS preflight response.
func (r *Request) refuse(refusal backoff.Refusal, name phx.Term) []byte {
	status, reason := refusal.Status, refusal.Body
	h := r.header(reason != transport.ReasonOrigin)

	joinRejected := status == http.StatusForbidden && name != phx.Null
	explainable := refusal.Follows || joinRejected
	switch {
	case status == http.StatusNoContent:
		h.Set("Access-Control-Allow-Headers", strings.Join(r.headers.Values("Access-Control-Request-Headers"), ", "))
		h.Set("Access-Control-Allow-Methods", http.MethodGet)
		h.Set("Access-Control-Max-Age", "3600")
		return response(status, h, nil)
	case status == http.StatusMethodNotAllowed:
		h.Set("Allow", "GET, OPTIONS")
	case backoff.Temporary(status):
		reason = cmp.Or(reason, channel.ErrUnavailable.Error())
		if acceptsStream(r.headers) {
			return r.shortStream(notice(name, eventDisconnected, backoff.Reason(reason, refusal.RetryAfter)), refusal.RetryAfter)
		}
		h.Set("Retry-After", backoff.Seconds(refusal.RetryAfter))
		h.Set("Access-Control-Expose-Headers", "Retry-After")
	case r.identifies && acceptsStream(r.headers) && explainable:
		return r.shortStream(notice(name, eventRefused, because(cmp.Or(reason, "rejected"))), retryAfterRefusal)
	}

	if acceptsStream(r.headers) {
		r.counts.Stopped.Add(1)
	}

	// [1:] drops the opening brace of the reason's object, so that its members follow "topic" in one object.
	body := fmt.Appendf(nil, `{"topic":%s,%s`+"\n", name, backoff.Reason(cmp.Or(reason, "rejected"), refusal.RetryAfter)[1:])
	h.Set("Content-Type", "application/json")
	h.Set("Content-Length", strconv.Itoa(len(body)))
	return response(status, h, body)
}

// shortStream returns a complete response that makes EventSource try again. wait is the time until
// the next request, or 0 for the usual one.
func (r *Request) shortStream(event []byte, wait time.Duration) []byte {
	body := retry(retryOtherwise)
	if wait > 0 {
		body = fmt.Appendf(nil, "retry: %d\n", wait.Milliseconds())
	}
	body = append(body, event...)
	if r.id != nil { // some clients forget their id after a stream without one
		// The slice drops the empty line that ends the event. The id becomes its last field, and ends with such a line.
		body = append(body[:len(body)-1], r.id...)
	}

	h := r.streamHeader()
	h.Set("Content-Length", strconv.Itoa(len(body)))
	return response(http.StatusOK, h, body)
}

// accept returns the start of a stream.
func (r *Request) accept() []byte {
	r.counts.Accepted.Add(1)

	h := r.streamHeader()
	if r.framing.chunked {
		h.Set("Transfer-Encoding", "chunked")
	}
	return response(http.StatusOK, h, r.framing.copyOf(retry(retryOtherwise)))
}

func (r *Request) streamHeader() http.Header {
	h := r.header(true)
	h.Set("Content-Type", mediaType)
	h.Set("X-Accel-Buffering", "no") // for nginx
	return h
}

// header returns the headers of all responses. readable lets the requesting page read the response, and is false only
// if its origin was rejected. Responses that precede the check of the origin say nothing about the user.
func (r *Request) header(readable bool) http.Header {
	h := http.Header{
		"Cache-Control": {"no-cache, no-store, no-transform"}, "Connection": {"close"}, "Vary": {"Origin"}, "X-Content-Type-Options": {"nosniff"},
	}
	if origin := r.headers.Get("Origin"); readable && origin != "" {
		h.Set("Access-Control-Allow-Origin", origin)
		h.Set("Access-Control-Allow-Credentials", "true")
	}
	return h
}

func response(status int, h http.Header, body []byte) []byte {
	b := bytes.NewBuffer(fmt.Appendf(nil, "HTTP/1.1 %d %s\r\n", status, http.StatusText(status)))
	_ = h.Write(b) // a buffer does not fail
	return append(append(b.Bytes(), "\r\n"...), body...)
}

// retry returns the field with a time of up to twice the minimum, so that clients do not return together.
func retry(minimum time.Duration) []byte {
	return fmt.Appendf(nil, "retry: %d\n", (minimum + rand.N(minimum)).Milliseconds()) //nolint:gosec // only spreads the load
}
