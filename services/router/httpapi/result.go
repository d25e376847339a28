package httpapi

import (
	"bytes"
	"encoding/json"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/services/router/internal/jsonform"
)

// drafts has the unused drafts. A new buffer would be copied many times while it grows.
var drafts = sync.Pool{New: func() any { return new(draft) }} //nolint:gochecknoglobals // a cache

// draft has the JSON form of the result of a call, until it is released.
type draft struct {
	line []byte // ends with a line break
}

func newDraft(result proto.Message) *draft {
	d, _ := drafts.Get().(*draft)
	d.line = append(newResultWriter().Append(d.line[:0], result.ProtoReflect()), '\n')
	return d
}

func (d *draft) release() { drafts.Put(d) }

// encode returns a copy of the JSON form of a result.
func encode(result proto.Message) []byte {
	d := newDraft(result)
	defer d.release()
	return bytes.Clone(d.line[:len(d.line)-1])
}

// resultWriter writes one result.
type resultWriter struct {
	jsonform.Style

	// The latest error of a batch, and its form. An overloaded fleet rejects whole batches with the same one.
	lastError *routerv1.PublishError
	errorText []byte
}

func newResultWriter() *resultWriter {
	w := &resultWriter{}
	w.Style = jsonform.Style{
		TimeLayout: time.RFC3339Nano, Quote: quote, Embed: embed, Optional: optional, Replace: w.appendNested,
	}
	return w
}

func (w *resultWriter) appendNested(b []byte, m proto.Message) []byte {
	switch m := m.(type) {
	case *routerv1.Message:
		return w.appendMessage(b, m)
	case *routerv1.PublishError:
		return w.appendError(b, m)
	}
	return nil
}

// appendMessage needs no reflection, which would take half of the time of a page of a history.
func (w *resultWriter) appendMessage(b []byte, m *routerv1.Message) []byte {
	b = quote(append(b, `{"topic":`...), m.GetTopic())
	b = quote(append(b, `,"event":`...), m.GetEvent())
	if m.GetPayload() != nil {
		b = w.AppendPayload(append(b, ','), "payload", m.GetPayload())
	}

	b = appendUnlessEmpty(b, `,"cursor":`, m.GetCursor())
	if m.GetPublished() != nil {
		b = w.AppendTime(append(b, `,"published":`...), m.GetPublished())
	}

	b = appendUnlessEmpty(b, `,"traceparent":`, m.GetTraceparent())
	b = appendUnlessEmpty(b, `,"tracestate":`, m.GetTracestate())
	return append(b, '}')
}

func appendUnlessEmpty(b []byte, prefix, text string) []byte {
	if text == "" {
		return b
	}
	return quote(append(b, prefix...), text)
}

// appendError gives an error in a batch the form of the error of a call.
func (w *resultWriter) appendError(b []byte, e *routerv1.PublishError) []byte {
	if !proto.Equal(e, w.lastError) {
		w.lastError = e
		w.errorText = marshal(newErrorResponse(statusOf(e), 0).Error)
	}
	return append(b, w.errorText...)
}

// optional reports whether a field is left out if it is empty.
func optional(f protoreflect.FieldDescriptor) bool {
	switch f.Parent().FullName() {
	case "skein.router.v1.PublishResponse", "skein.router.v1.PublishResult":
		return true
	}
	return f.FullName() == "skein.presence.v1.IsOnlineResponse.occupied"
}

// quote appends a string with the escapes of [marshal].
func quote(b []byte, text string) []byte {
	for _, c := range []byte(text) {
		if c < ' ' || c > '~' || c == '"' || c == '\\' {
			return append(b, marshal(text)...)
		}
	}
	return append(append(append(b, '"'), text...), '"')
}

// embed appends JSON on one line, because a line break ends a message of a stream. Each payload and each presence was
// checked when it entered the fleet, so embed relies on that, as an edge does.
func embed(b []byte, text string) []byte {
	if !strings.Contains(text, "\n") && !strings.Contains(text, "\r") {
		return append(b, text...)
	}

	out := bytes.NewBuffer(b)
	if err := json.Compact(out, []byte(text)); err != nil { // only a damaged store has such a text
		return quote(b, text)
	}
	return out.Bytes()
}
