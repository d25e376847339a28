package httpapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"google.golang.org/protobuf/proto"

	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

const (
	jsonType    = "application/json"
	linesType   = "application/x-ndjson"
	eventStream = "text/event-stream"
)

// marshal writes values of this package, which always have a JSON form.
func marshal(v any) []byte {
	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(v) //nolint:errchkjson // see above
	return bytes.TrimSpace(b.Bytes())
}

// unmarshal reads the JSON form of a request. It does not change the text of payloads.
func unmarshal(text []byte, request proto.Message) error {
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
