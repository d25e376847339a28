package httpapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

const (
	jsonType    = "application/json"
	linesType   = "application/x-ndjson"
	eventStream = "text/event-stream"
)

// framing separates the messages of a stream.
type framing struct{ contentType, before, after string }

func lines() framing  { return framing{linesType, "", "\n"} }
func events() framing { return framing{eventStream, "data: ", "\n\n"} } // server-sent events

// codec converts between JSON and protos like the gateway, with two differences: the
// JSON text of payloads and presences is not changed, and errors have a different form. It implements
// [runtime.Marshaler], [runtime.Delimited] and [runtime.StreamContentType].
type codec struct {
	runtime.JSONPb

	framing framing
}

func newCodec(f framing) *codec {
	return &codec{framing: f}
}

// ContentType implements [runtime.Marshaler].
func (*codec) ContentType(any) string { return jsonType }

// StreamContentType implements [runtime.StreamContentType].
func (c *codec) StreamContentType(any) string { return c.framing.contentType }

// Delimiter implements [runtime.Delimited].
func (c *codec) Delimiter() []byte { return []byte(c.framing.after) }

// Marshal implements [runtime.Marshaler]. The gateway wraps each message of a stream in
// a map.
func (c *codec) Marshal(v any) ([]byte, error) {
	switch v := v.(type) {
	case map[string]any:
		text, err := c.response(v["result"])
		return fmt.Appendf(nil, `%s{"result":%s}`, c.framing.before, text), err
	case map[string]proto.Message:
		s, _ := v["error"].(*spb.Status)
		return append([]byte(c.framing.before), marshal(newErrorResponse(status.FromProto(s), 0))...), nil
	}

	text, err := c.response(v)
	return append(text, '\n'), err
}

func (c *codec) response(v any) ([]byte, error) {
	if result, ok := v.(proto.Message); ok {
		return encode(result), nil
	}
	return c.JSONPb.Marshal(v)
}

// marshal writes values of this package, which always have a JSON form.
func marshal(v any) []byte {
	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(v) //nolint:errchkjson // see above
	return bytes.TrimSpace(b.Bytes())
}

// NewEncoder implements [runtime.Marshaler].
func (c *codec) NewEncoder(w io.Writer) runtime.Encoder {
	return runtime.EncoderFunc(func(v any) error {
		text, err := c.Marshal(v)
		if err == nil {
			_, err = w.Write(text)
		}
		return err
	})
}

// NewDecoder implements [runtime.Marshaler]. It reads r to its end as one value.
func (c *codec) NewDecoder(r io.Reader) runtime.Decoder {
	return runtime.DecoderFunc(func(v any) error {
		text, err := readAll(r)
		if err != nil {
			return err
		}
		if len(bytes.TrimSpace(text)) == 0 {
			return io.EOF
		}
		return c.Unmarshal(text, v)
	})
}

// Unmarshal implements [runtime.Marshaler].
func (c *codec) Unmarshal(text []byte, v any) error {
	request, ok := v.(proto.Message)
	if !ok {
		return fmt.Errorf("unexpected request type %T", v)
	}

	text = bytes.TrimPrefix(text, []byte(byteOrderMark)) // .NET and PowerShell write this mark
	decoded := decodePlain(text, request)
	if decoded {
		return nil
	}

	proto.Reset(request)
	if err := decode(text, request); err != nil {
		return fmt.Errorf("body: %s", plain(err))
	}

	// Each message of a batch has its own result, so the service judges these payloads.
	if _, batch := request.(*routerv1.PublishBatchRequest); batch {
		return nil
	}
	for _, m := range messagesOf(request) {
		if payload := m.GetPayload().GetJson(); payload != "" && payload[0] != '{' {
			return errors.New("body: payload: must be a JSON object")
		}
	}
	return nil
}

// protoPrefix has a position in a text that the caller never saw.
var protoPrefix = regexp.MustCompile(`^proto: ((syntax error )?\(line \d+:\d+\): )?`)

// plain returns the text of an error without the prefix of protojson.
func plain(err error) string {
	text := strings.ReplaceAll(err.Error(), "\u00a0", " ")               // protojson inserts these at random
	return fmt.Sprintf("%.300s", protoPrefix.ReplaceAllString(text, "")) // protojson quotes whole values
}
