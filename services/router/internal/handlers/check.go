package handlers

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/limits"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/pkg/phx"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
	"github.com/skein-mesh/skein/services/router/internal/handlers/webhook"
)

// Limits of a response of a backend.
const (
	MaxResponse = 8 << 20 // bytes of an HTTP response, as for the HTTP request of a publish
	MaxPayload  = 1 << 20 // bytes of assigns, of claims and of meta; payloads have the limit of publishes
	MaxEvents   = 1000    // pushes of one response; the same limit applies to broadcasts
	MaxStatus   = 255     // bytes of a reply's status: one length byte in the V2 binary frame
	MaxName     = 1024    // bytes of a user and of a presence key
	MaxReason   = 4096    // bytes of the reason of a rejection
)

// maxKey is the maximum size of an idempotency key and of a latest key in bytes, as for publishes.
const maxKey = 255

// responseError describes an invalid field of a response, in both transports.
type responseError = webhook.InvalidError

func invalidField(field, format string, args ...any) error {
	return responseError{Field: field, Problem: fmt.Sprintf(format, args...)}
}

// within puts the path of an object before the field of its error. Paths are thus built only for invalid responses.
func within(path string, err error) error {
	if invalid, ok := errors.AsType[responseError](err); ok {
		return responseError{Field: path + invalid.Field, Problem: invalid.Problem}
	}
	return err
}

// checkResponse reports why the response to a request is invalid.
func checkResponse(req, resp proto.Message) error {
	var from *handlerv1.Caller
	if ofChannel, ok := req.(interface{ GetCaller() *handlerv1.Caller }); ok {
		from = ofChannel.GetCaller()
	}

	switch resp := resp.(type) {
	case *handlerv1.ConnectResponse:
		return checkConnect(resp)
	case *handlerv1.JoinResponse:
		return checkJoin(from, resp)
	case *handlerv1.PushResponse:
		return checkPush(from, resp)
	}
	return nil
}

// checkConnect validates the response to a connect. It also removes the claims for which null means "missing".
func checkConnect(resp *handlerv1.ConnectResponse) error {
	code := resp.GetRejection().GetHttpStatus()
	isError := code >= 400 && code <= 599
	if code != 0 && !isError {
		return invalidField("rejection.http_status", "must be 400 to 599, got %d", code)
	}

	dropNullClaims(resp)
	return cmp.Or(
		checkLen("rejection.reason", len(resp.GetRejection().GetReason()), MaxReason),
		checkLen("user", len(resp.GetUser()), MaxName),
		checkObject("assigns", resp.GetAssigns()),
		checkClaims(resp.GetClaims()),
	)
}

// dropNullClaims lets null mean a missing time or user, as in the rest of a response. It stays an error
// in topics and push, because a missing list allows more than an empty one.
func dropNullClaims(resp *handlerv1.ConnectResponse) {
	if !strings.Contains(resp.GetClaims(), "null") || checkObject("claims", resp.GetClaims()) != nil {
		return
	}

	for _, name := range []string{"exp", "nbf", grant.UserClaim} {
		claims := []byte(resp.GetClaims())
		if string(phx.Members(claims, name)[0]) == "null" {
			resp.Claims = string(phx.WithMember(claims, name, nil))
		}
	}
}

// checkClaims accepts the payload of a token, or an empty text.
func checkClaims(text string) error {
	if err := checkObject("claims", text); err != nil || text == "" {
		return err
	}

	g, err := grant.Parse([]byte(text))
	if err != nil {
		return invalidField("claims", "%s", strings.TrimPrefix(err.Error(), grant.ErrInvalid.Error()+": "))
	}
	return checkLen("claims.sub", len(g.User), MaxName)
}

const errorReplyInJoin = "has the form of an error reply to a push"

func checkJoin(from *handlerv1.Caller, resp *handlerv1.JoinResponse) error {
	// A reply is only data, so it would admit a client that the handler meant to reject.
	if resp.GetRejection() == nil && isErrorReply(jsonIn(resp.GetReply())) {
		return invalidField("reply", "%s; to reject a join, return a rejection", errorReplyInJoin)
	}

	topic := from.GetTopic()
	return cmp.Or(
		checkSize(resp),
		checkLen("rejection.reason", len(resp.GetRejection().GetReason()), MaxReason),
		checkPayload("reply", topic, resp.GetReply()),
		checkObject("assigns", resp.GetAssigns()),
		checkPushes(topic, resp.GetPushes()),
		checkPresence("presence", resp.GetPresence()),
	)
}

func checkPush(from *handlerv1.Caller, resp *handlerv1.PushResponse) error {
	topic := from.GetTopic()
	return cmp.Or(
		checkSize(resp),
		checkLen("rejection.reason", len(resp.GetRejection().GetReason()), MaxReason),
		checkLen("reply.status", len(resp.GetReply().GetStatus()), MaxStatus),
		checkPayload("reply.response", topic, resp.GetReply().GetResponse()),
		checkObject("assigns", resp.GetAssigns()),
		checkPushes(topic, resp.GetPushes()),
		checkBroadcasts(from, resp.GetBroadcasts()),
		checkPresence("track", resp.GetTrack()),
	)
}

func checkSize(resp proto.Message) error {
	return checkLen("response", proto.Size(resp), limits.Request)
}

func checkLen(field string, length, limit int) error {
	if length > limit {
		return invalidField(field, "must be at most %d bytes, got %d", limit, length)
	}
	return nil
}

// checkObject accepts a JSON object or an empty text.
func checkObject(field, text string) error {
	if text == "" {
		return nil
	}
	if err := checkJSON(field, text, MaxPayload); err != nil {
		return err
	}
	if strings.TrimLeft(text, " \t\r\n")[0] != '{' {
		return invalidField(field, "must be a JSON object")
	}
	return nil
}

func checkJSON(field, text string, limit int) error {
	switch {
	case len(text) > limit:
		return checkLen(field, len(text), limit)
	case !webhook.IsJSON(text):
		return invalidField(field, "must be JSON text")
	}
	return nil
}

// checkPayload checks a payload that clients of the topic receive.
func checkPayload(field, topic string, p *payloadv1.Payload) error {
	switch kind := p.GetKind().(type) {
	case *payloadv1.Payload_Json:
		return within(field, checkJSON(".json", kind.Json, limits.Payload))
	case *payloadv1.Payload_Binary:
		if len(topic) > channel.MaxBinaryTopicLen {
			return invalidField(field+".binary", "must be JSON in a topic of more than %d bytes", channel.MaxBinaryTopicLen)
		}
		return checkLen(field+".binary", len(kind.Binary), limits.Payload)
	}
	return nil
}

func checkPushes(topic string, pushes []*handlerv1.Event) error {
	if len(pushes) > MaxEvents {
		return invalidField("pushes", "must be at most %d, got %d", MaxEvents, len(pushes))
	}

	for i, e := range pushes {
		if err := checkEvent(topic, e); err != nil {
			return within(fmt.Sprintf("pushes[%d]", i), err)
		}
	}
	return nil
}

func checkBroadcasts(from *handlerv1.Caller, broadcasts []*handlerv1.Broadcast) error {
	if len(broadcasts) > MaxEvents {
		return invalidField("broadcasts", "must be at most %d, got %d", MaxEvents, len(broadcasts))
	}

	for i, b := range broadcasts {
		if err := checkBroadcast(destination(from, b), b); err != nil {
			return within(fmt.Sprintf("broadcasts[%d]", i), err)
		}
	}
	return nil
}

func checkBroadcast(topic string, b *handlerv1.Broadcast) error {
	if err := channel.ValidateTopic(topic); err != nil {
		return invalidField("", "%v", err)
	}
	return cmp.Or(
		within(".event", checkEvent(topic, b.GetEvent())),
		checkLen(".idempotency_key", len(b.GetIdempotencyKey()), maxKey),
		checkLen(".latest_key", len(b.GetLatestKey()), maxKey),
	)
}

func checkEvent(topic string, e *handlerv1.Event) error {
	if err := channel.ValidateEvent(e.GetName()); err != nil {
		return invalidField(".name", "%v", err)
	}
	return checkPayload(".payload", topic, e.GetPayload())
}

func checkPresence(field string, p *handlerv1.Presence) error {
	if p == nil {
		return nil
	}
	if n := len(p.GetKey()); n == 0 || n > MaxName {
		return invalidField(field+".key", "must be 1 to %d bytes, got %d", MaxName, n)
	}
	return checkObject(field+".meta", p.GetMeta())
}
