package httpapi

import (
	"bytes"
	"encoding/json"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/skein-mesh/skein/pkg/phx"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/services/router/internal/jsonform"
)

// drafts has the buffers of [encode]. A new one would be copied many times while it grows.
var drafts = sync.Pool{New: func() any { return new([]byte) }} //nolint:gochecknoglobals // a cache

// encode returns the JSON form of the result of a call, with room for a line break.
func encode(result proto.Message) []byte {
	style := jsonform.Style{TimeLayout: time.RFC3339Nano, Quote: quote, Embed: embed, Optional: optional, Replace: new(batchErrors).text}
	draft, _ := drafts.Get().(*[]byte)
	defer drafts.Put(draft)

	*draft = append(style.Append((*draft)[:0], result.ProtoReflect()), '\n')
	return bytes.Clone(*draft)[:len(*draft)-1]
}

// optional reports whether a field is left out if it is empty.
func optional(f protoreflect.FieldDescriptor) bool {
	switch f.Parent().FullName() {
	case "skein.router.v1.PublishResponse", "skein.router.v1.PublishResult":
		return true
	case "skein.router.v1.Message":
		return f.Name() != "topic" && f.Name() != "event"
	}
	return f.FullName() == "skein.presence.v1.IsOnlineResponse.occupied"
}

// quote appends a string with the escapes of [marshal].
func quote(b []byte, text string) []byte {
	if strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' || r == '"' || r == '\\' }) {
		return append(b, marshal(text)...)
	}
	return append(append(append(b, '"'), text...), '"')
}

// embed appends JSON on one line, because a line break ends a message of a stream.
func embed(b []byte, text string) []byte {
	whole := append(b, text...) //nolint:gocritic // b is still needed if the text must change
	oneLine := !strings.Contains(text, "\n") && !strings.Contains(text, "\r")
	if oneLine && phx.WellFormed(whole[len(b):]) {
		return whole
	}

	out := bytes.NewBuffer(b)
	if err := json.Compact(out, []byte(text)); err != nil { // only a damaged store has such a text
		return quote(b, text)
	}
	return out.Bytes()
}

// batchErrors gives the errors in a batch the form of the error of a call. It
// remembers the last one, because an overloaded fleet rejects whole batches.
type batchErrors struct {
	last *routerv1.PublishError
	form []byte
}

func (b *batchErrors) text(m proto.Message) []byte {
	e, ok := m.(*routerv1.PublishError)
	if !ok {
		return nil
	}

	if !proto.Equal(e, b.last) {
		b.last = e
		b.form = marshal(newErrorResponse(statusOf(e), 0).Error)
	}
	return b.form
}
