package handlers

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/skein-mesh/skein/internal/checks"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
	"github.com/skein-mesh/skein/services/router/internal/handlers/webhook"
)

// asRejection turns the two codes with which backends reject callers into a response with a rejection. It returns err
// if that is a failure, or if the response cannot have a rejection.
func asRejection(err error, resp proto.Message) error {
	var code uint32
	switch status.Code(err) {
	case codes.PermissionDenied:
		code = http.StatusForbidden
	case codes.Unauthenticated:
		code = http.StatusUnauthorized
	default:
		return err
	}

	field := resp.ProtoReflect().Descriptor().Fields().ByName("rejection")
	if field == nil {
		return err
	}

	rejection := &handlerv1.Rejection{Reason: cmp.Or(status.Convert(err).Message(), "unauthorized"), HttpStatus: code}
	proto.Reset(resp) // a gRPC backend can send a message before its status
	resp.ProtoReflect().Set(field, protoreflect.ValueOfMessage(rejection.ProtoReflect()))
	return nil
}

// reasonPayload is what the client of a rejected join or push receives.
func reasonPayload(rejection *handlerv1.Rejection) *payloadv1.Payload {
	text, _ := json.Marshal(map[string]string{"reason": rejection.GetReason()}) //nolint:errchkjson // strings cannot fail
	return &payloadv1.Payload{Kind: &payloadv1.Payload_Json{Json: string(text)}}
}

// gatewayFindings describes the responses of an HTTP backend that may not come from the handler, but from a gateway,
// a web server or middleware in front of it.
func (b *backend) gatewayFindings() []*adminv1.Finding {
	b.mu.Lock()
	web, ok := b.conn.(*webhook.Conn)
	b.mu.Unlock()
	if !ok {
		return nil
	}

	response := web.Blocked()
	if response == "" {
		return nil
	}
	return checks.HandlerRejectsAll.Findings(checks.Details{
		Subject: b.target,
		Text:    fmt.Sprintf("handler %s has rejected all recent calls without a reason: %s", b.target, response),
		Meaning: "Clients are rejected. Probably the calls end at a host check, a CSRF check, a login or a gateway, and do not reach the handler.",
		Advice:  "Exempt the routes of the handler from these checks, or send a key or a Host with handler-headers. If the handler itself rejects the calls, let it return a reason.",
	})
}
