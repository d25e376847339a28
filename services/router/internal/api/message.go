package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
	"unsafe"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/internal/limits"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/phx"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

const emptyObject = "{}"

// problems lists the invalid fields of a request.
type problems []*errdetails.BadRequest_FieldViolation

func badField(name, format string, args ...any) problems {
	return problems{{Field: name, Description: fmt.Sprintf(format, args...)}}
}

func (p problems) status() *status.Status {
	reasons := make([]string, 0, len(p))
	for _, v := range p {
		reasons = append(reasons, v.GetField()+": "+v.GetDescription())
	}

	s := status.New(codes.InvalidArgument, strings.Join(reasons, "; "))
	if detailed, err := s.WithDetails(&errdetails.BadRequest{FieldViolations: p}); err == nil {
		s = detailed
	}
	return s
}

// err returns the error of a call.
func (p problems) err() error { return p.status().Err() }

// lastObject is the latest valid JSON payload of a call. A batch often has the same one for many topics, and its
// broadcasts then share one check and one copy.
type lastObject struct{ data []byte }

// validate converts the message of a backend to a broadcast, or returns all of its
// problems.
func validate(m *routerv1.PublishRequest, last *lastObject) (*meshv1.Broadcast, problems) {
	bad := validateTopic(m.GetTopic(), "topic")
	bad = append(bad, because("event", channel.ValidateEvent(m.GetEvent()))...)
	except, invalid := exclusion(m)
	bad = append(bad, invalid...)
	if n := len(m.GetLatestKey()); n > maxKey {
		bad = append(bad, badField("latest_key", "must be at most %d bytes, got %d", maxKey, n)...)
	}

	b := &meshv1.Broadcast{Topic: m.GetTopic(), Event: m.GetEvent(), Except: except, Encoding: meshv1.Encoding_ENCODING_JSON}
	size := len(m.GetPayload().GetJson()) + len(m.GetPayload().GetBinary())
	if size > limits.Payload {
		return nil, append(bad, badField("payload", "must be at most %d bytes, got %d; publish a link to the data instead", limits.Payload, size)...)
	}

	switch payload := m.GetPayload().GetKind().(type) {
	case *payloadv1.Payload_Binary:
		b.Payload, b.Encoding = payload.Binary, meshv1.Encoding_ENCODING_BINARY
		if n := len(m.GetTopic()); n > channel.MaxBinaryTopicLen && n <= channel.MaxTopicLen {
			bad = append(bad, badField("topic", "must be at most %d bytes with a binary payload, got %d", channel.MaxBinaryTopicLen, n)...)
		}
	case *payloadv1.Payload_Json:
		switch {
		case last.data != nil && string(last.data) == payload.Json:
		case !isObject(payload.Json):
			bad = append(bad, badField("payload.json", "must be the text of a JSON object")...)
		case len(bad) == 0:
			last.data = slices.Clip([]byte(payload.Json))
		}
		b.Payload = last.data
	default:
		b.Payload = []byte(emptyObject)
	}

	if len(bad) > 0 {
		return nil, bad
	}
	return b, nil
}

func validateTopic(topic, name string) problems {
	return because(name, channel.ValidateTopic(topic))
}

// because converts an error to a problem of a field. It removes the prefix of the errors
// of package channel, because name replaces it.
func because(name string, err error) problems {
	if err == nil {
		return nil
	}
	return badField(name, "%s", strings.TrimPrefix(strings.TrimPrefix(err.Error(), "topic: "), "event: "))
}

// isObject reports whether text is one JSON object that clients can receive unchanged.
func isObject(text string) bool {
	data := unsafe.Slice(unsafe.StringData(text), len(text)) //nolint:gosec // it is only read, and a copy can take 15 MB
	return strings.HasPrefix(strings.TrimLeft(text, " \t\n\r"), "{") && phx.WellFormed(data)
}

// explain converts an outcome to a status; nil means that the message was published.
func explain(o publish.Outcome) *status.Status {
	switch {
	case o.Error == meshv1.PublishError_PUBLISH_ERROR_UNSPECIFIED:
		return nil
	case o.Error == meshv1.PublishError_PUBLISH_ERROR_TOO_LARGE:
		return grpccall.NotPublished.Status(codes.InvalidArgument, o.Reason)
	case o.Error == meshv1.PublishError_PUBLISH_ERROR_OVERLOADED && !o.Uncertain:
		return grpccall.NotPublished.Status(codes.ResourceExhausted, cmp.Or(o.Reason, "a queue to the owner of the topic is full"))
	case o.Error == meshv1.PublishError_PUBLISH_ERROR_UNAVAILABLE && !o.Uncertain:
		return grpccall.NotPublished.Status(codes.Unavailable, cmp.Or(o.Reason, "the owner of the topic is unreachable"))
	}
	return grpccall.MaybePublished.Status(codes.Unavailable, cmp.Or(o.Reason, "the owner of the topic failed before it responded"))
}

func publishError(s *status.Status) *routerv1.PublishError {
	p := grpccall.LimitStatus(s).Proto() // so that those of a batch fit into the 4 MiB that gRPC libraries accept
	return &routerv1.PublishError{Code: p.GetCode(), Message: p.GetMessage(), Details: p.GetDetails()}
}

func resultOf(o publish.Outcome) *routerv1.PublishResult {
	if s := explain(o); s != nil {
		return &routerv1.PublishResult{Error: publishError(s)}
	}
	return &routerv1.PublishResult{Owner: o.Owner, Cursor: cursorOf(o.Position)}
}

// message converts a broadcast to the message that backends receive. The two share their payload.
func message(b *meshv1.Broadcast) *routerv1.Message {
	data := b.GetPayload()
	text := unsafe.String(unsafe.SliceData(data), len(data)) //nolint:gosec // a broadcast never changes
	payload := &payloadv1.Payload{Kind: &payloadv1.Payload_Json{Json: text}}
	if b.GetEncoding() == meshv1.Encoding_ENCODING_BINARY {
		payload.Kind = &payloadv1.Payload_Binary{Binary: data}
	}

	m := &routerv1.Message{Topic: b.GetTopic(), Event: b.GetEvent(), Payload: payload, Cursor: cursorOf(positionOf(b))}
	if us := b.GetPublishedUs(); us > 0 {
		m.Published = timestamppb.New(time.UnixMicro(int64(us))) //nolint:gosec // a time
	}
	if len(b.GetTrace()) > 0 {
		m.Traceparent, m.Tracestate = telemetry.TraceHeaders(telemetry.Context(context.Background(), b.GetTrace())) //nolint:forbidigo // the message contains the trace
	}
	return m
}
