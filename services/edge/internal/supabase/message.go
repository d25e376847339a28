package supabase

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"mime"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/services/edge/internal/backoff"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
)

// maxBatch is the maximum number of broadcasts in a request.
const maxBatch = 100

// message is one broadcast of a request.
type message struct {
	Name    string          `json:"topic"`
	Event   string          `json:"event"`
	Payload json.RawMessage `json:"payload"`
	Private bool            `json:"private"`
	Persist bool            `json:"persist"`

	binary bool // the payload is not JSON
	hasTTL bool // persist has one
}

func (m *message) persist() phx.Persist {
	switch {
	case m.hasTTL:
		return phx.PersistWithTTL
	case m.Persist:
		return phx.PersistOn
	default:
		return phx.PersistOff
	}
}

func (m *message) topic() string { return namespace.SupabasePrefix + m.Name }

// countedBody counts a body as it arrives, so that a client cannot reserve memory by announcing a length.
type countedBody struct {
	io.ReadCloser

	claim backoff.Claim
}

// Read fails with [channel.ErrOverloaded] if the edge has no room for the data.
func (b *countedBody) Read(p []byte) (int, error) {
	const copies = 4 // as read, as parsed, as a push, and for the handler
	n, err := b.ReadCloser.Read(p)
	fits := b.claim.Grow(copies * n)
	if !fits {
		return 0, channel.ErrOverloaded
	}
	return n, err
}

// read returns the broadcasts of a request, or none if one of them is invalid.
func read(r *http.Request, maxBytes int, names *namespace.Set) ([]message, *failure) {
	body, err := transport.ReadBody(r, maxBytes)
	switch {
	case errors.Is(err, transport.ErrBodyTooLarge):
		return nil, fail(http.StatusRequestEntityTooLarge, "the body has more than %d bytes (max-fragmented-message-size)", maxBytes)
	case errors.Is(err, transport.ErrBodyEncoded):
		return nil, fail(http.StatusUnsupportedMediaType, "%v", err)
	case errors.Is(err, channel.ErrOverloaded):
		return nil, &failure{status: http.StatusTooManyRequests, retryAfter: backoff.Soon(), Message: err.Error()}
	case err != nil:
		return nil, fail(http.StatusBadRequest, "the body is incomplete")
	}

	var messages []message
	if r.PathValue("topic") == "" {
		messages, err = parseBatch(body)
	} else {
		messages, err = parseSingle(r, body)
	}
	if err != nil {
		return nil, fail(http.StatusUnprocessableEntity, "%v", err)
	}

	for i, m := range messages {
		if err := m.validate(names); err != nil {
			return nil, fail(http.StatusUnprocessableEntity, "message %d: %v", i+1, err)
		}
	}
	return messages, nil
}

func parseBatch(body []byte) ([]message, error) {
	const form = `the body must be {"messages": [{"topic", "event", "payload", "private"}]}: %w`
	if !utf8.Valid(body) { // encoding/json would change the topic instead
		return nil, errors.New("the body must be UTF-8")
	}

	var batch struct {
		Messages json.RawMessage `json:"messages"`
	}
	if err := json.Unmarshal(body, &batch); err != nil {
		return nil, fmt.Errorf(form, err)
	}
	if phx.LongerThan(batch.Messages, maxBatch) {
		return nil, fmt.Errorf("messages: must have 1 to %d items, got more", maxBatch)
	}

	var messages []message
	if err := json.Unmarshal(batch.Messages, &messages); err != nil && batch.Messages != nil {
		return nil, fmt.Errorf(form, err)
	}
	if len(messages) == 0 {
		return nil, fmt.Errorf("messages: must have 1 to %d items, got 0", maxBatch)
	}

	for i := range messages {
		if m := &messages[i]; m.Payload == nil { // as supabase-js does over a socket
			m.Payload = []byte("{}")
		}
	}
	return messages, nil
}

func parseSingle(r *http.Request, body []byte) ([]message, error) {
	kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")) // every other type must be JSON
	m := message{Name: r.PathValue("topic"), Event: r.PathValue("event"), Payload: body, binary: kind == "application/octet-stream"}

	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil { // a private broadcast must not become public
		return nil, err
	}
	m.hasTTL = query.Has("persist[ttl]")
	for name, to := range map[string]*bool{"private": &m.Private, "persist": &m.Persist} {
		*to, err = strconv.ParseBool(query.Get(name))
		if err != nil && query.Has(name) {
			return nil, fmt.Errorf("%s: must be true or false", name)
		}
	}
	return []message{m}, nil
}

func (m *message) validate(names *namespace.Set) error {
	ns := names.Of(m.topic())
	switch {
	case m.Name == "" || m.Event == "":
		return errors.New("topic and event are required")
	case len(m.topic()) > math.MaxUint8 || len(m.Event) > math.MaxUint8 || !utf8.ValidString(m.Name) || !utf8.ValidString(m.Event):
		return fmt.Errorf("topic and event must be UTF-8 of at most %d bytes", math.MaxUint8)
	case ns == nil || ns.Dialect != namespace.DialectSupabase:
		return fmt.Errorf("unmatched topic: no namespace for Supabase clients contains %q", m.topic())
	case !m.binary && !phx.Valid(m.Payload):
		return payloadError(m.Payload)
	case m.binary && channel.ValidateEvent(m.Event) != nil:
		return channel.ValidateEvent(m.Event)
	}
	return ns.CheckPersist(m.Event, m.persist())
}

// payloadError explains why a client must not send a payload.
func payloadError(payload []byte) error {
	if phx.WellFormed(payload) {
		return fmt.Errorf("the payload has half a surrogate pair, a number beyond float64, or more than %d levels", phx.MaxDepth)
	}
	return errors.New("the payload is not valid JSON; send bytes as application/octet-stream")
}

// messages returns the join, the push and the leave that a client would send over a socket.
func (m *message) messages(ref, token string) []phx.Message {
	of := func(event string, payload []byte) phx.Message {
		return phx.Message{JoinRef: phx.Text(ref), Ref: phx.Text(ref), Topic: phx.Text(m.topic()), Event: phx.Text(event), Payload: payload, Object: true}
	}

	params := fmt.Appendf(nil, `{"config":{"private":%t,"broadcast":{"ack":true},"presence":{"enabled":false}},"access_token":%s}`,
		m.Private, phx.Text(strings.ToValidUTF8(token, "?")))

	push := of("broadcast", m.Payload)
	if m.binary {
		push.Binary = true
		push.Object = false
		push.UserEvent = phx.Text(m.Event)
	} else {
		push.Payload = fmt.Appendf(nil, `{"type":"broadcast","event":%s,"payload":%s}`, phx.Text(m.Event), m.Payload)
	}
	return []phx.Message{of(channel.EventJoin, params), push, of(channel.EventLeave, nil)}
}
