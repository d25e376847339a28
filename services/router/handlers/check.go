package handlers

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/pkg/channel"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
	"github.com/skein-mesh/skein/services/router/handlers/internal/webhook"
)

// Limits of a response of a backend.
const (
	MaxResponse = 8 << 20 // bytes of the whole response
	MaxPayload  = 1 << 20 // bytes of one payload, of assigns and of meta
	MaxEvents   = 1000    // pushes of one response; the same limit applies to broadcasts
	MaxStatus   = 255     // bytes of a reply's status: one length byte in the V2 binary frame
	MaxName     = 1024    // bytes of a user and of a presence key
	MaxReason   = 4096    // bytes of the reason of a rejection
)

// responseError describes an invalid field of a response, in both transports.
type responseError = webhook.InvalidError

func bad(field, format string, args ...any) error {
	return responseError{Field: field, Problem: fmt.Sprintf(format, args...)}
}

func checkConnect(_ *handlerv1.ConnectRequest, resp *handlerv1.ConnectResponse) error {
	code := resp.GetRejection().GetHttpStatus()
	if code != 0 && (code < 400 || code > 599) {
		return bad("rejection.http_status", "must be 400 to 599, got %d", code)
	}
	return cmp.Or(
		checkLen("rejection.reason", len(resp.GetRejection().GetReason()), MaxReason),
		checkLen("user", len(resp.GetUser()), MaxName),
		checkObject("assigns", resp.GetAssigns()),
	)
}

func checkJoin(req *handlerv1.JoinRequest, resp *handlerv1.JoinResponse) error {
	topic := req.GetCaller().GetTopic()
	return cmp.Or(
		checkSize(resp),
		checkLen("rejection.reason", len(resp.GetRejection().GetReason()), MaxReason),
		checkPayload("reply", topic, resp.GetReply()),
		checkObject("assigns", resp.GetAssigns()),
		checkPushes(topic, resp.GetPushes()),
		checkPresence("presence", resp.GetPresence()),
	)
}

func checkPush(req *handlerv1.PushRequest, resp *handlerv1.PushResponse) error {
	topic := req.GetCaller().GetTopic()
	return cmp.Or(
		checkSize(resp),
		checkLen("rejection.reason", len(resp.GetRejection().GetReason()), MaxReason),
		checkLen("reply.status", len(resp.GetReply().GetStatus()), MaxStatus),
		checkPayload("reply.response", topic, resp.GetReply().GetResponse()),
		checkObject("assigns", resp.GetAssigns()),
		checkPushes(topic, resp.GetPushes()),
		checkBroadcasts(topic, resp.GetBroadcasts()),
		checkPresence("track", resp.GetTrack()),
	)
}

func checkSize(resp proto.Message) error {
	if n := proto.Size(resp); n > MaxResponse {
		return bad("response", "must be at most %d bytes, got %d", MaxResponse, n)
	}
	return nil
}

func checkLen(field string, length, limit int) error {
	if length > limit {
		return bad(field, "must be at most %d bytes, got %d", limit, length)
	}
	return nil
}

// checkObject accepts a JSON object or an empty text.
func checkObject(field, text string) error {
	if text == "" {
		return nil
	}
	if err := checkJSON(field, text); err != nil {
		return err
	}
	if strings.TrimLeft(text, " \t\r\n")[0] != '{' {
		return bad(field, "must be a JSON object")
	}
	return nil
}

func checkJSON(field, text string) error {
	switch {
	case len(text) > MaxPayload:
		return checkLen(field, len(text), MaxPayload)
	case !json.Valid([]byte(text)):
		return bad(field, "must be JSON text")
	}
	return nil
}

// checkPayload checks a payload that clients of the topic receive.
func checkPayload(field, topic string, p *payloadv1.Payload) error {
	switch kind := p.GetKind().(type) {
	case *payloadv1.Payload_Json:
		return checkJSON(field+".json", kind.Json)
	case *payloadv1.Payload_Binary:
		if len(topic) > channel.MaxBinaryTopicLen {
			return bad(field+".binary", "must be JSON in a topic of more than %d bytes", channel.MaxBinaryTopicLen)
		}
		return checkLen(field+".binary", len(kind.Binary), MaxPayload)
	}
	return nil
}

func checkPushes(topic string, pushes []*handlerv1.Event) error {
	if len(pushes) > MaxEvents {
		return bad("pushes", "must be at most %d, got %d", MaxEvents, len(pushes))
	}
	for i, e := range pushes {
		if err := checkEvent(fmt.Sprintf("pushes[%d]", i), topic, e); err != nil {
			return err
		}
	}
	return nil
}

func checkBroadcasts(topic string, broadcasts []*handlerv1.Broadcast) error {
	if len(broadcasts) > MaxEvents {
		return bad("broadcasts", "must be at most %d, got %d", MaxEvents, len(broadcasts))
	}
	for i, b := range broadcasts {
		field, to := fmt.Sprintf("broadcasts[%d]", i), topic
		if b.GetTopic() != "" {
			if to = b.GetTopic(); channel.ValidateTopic(to) != nil {
				return bad(field, "%v", channel.ValidateTopic(to))
			}
		}
		if err := checkEvent(field+".event", to, b.GetEvent()); err != nil {
			return err
		}
	}
	return nil
}

func checkEvent(field, topic string, e *handlerv1.Event) error {
	if err := channel.ValidateEvent(e.GetName()); err != nil {
		return bad(field+".name", "%v", err)
	}
	return checkPayload(field+".payload", topic, e.GetPayload())
}

func checkPresence(field string, p *handlerv1.Presence) error {
	if p == nil {
		return nil
	}
	if n := len(p.GetKey()); n == 0 || n > MaxName {
		return bad(field+".key", "must be 1 to %d bytes, got %d", MaxName, n)
	}
	return checkObject(field+".meta", p.GetMeta())
}
