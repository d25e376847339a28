package handler

import (
	"context"
	"crypto/rand"

	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

// Push is an event that a client has sent. C is the type of its claims. The methods build the response, which is
// sent when the function returns nil. Do not call them concurrently, or after that.
type Push[C any] struct {
	Topic  string
	User   string // empty for a guest
	Claims C      // from the verified token or the connect handler; the zero value if there are none

	// Key is the same for all attempts of one message. Store the message once for each topic, user and key, and
	// broadcast it at every attempt. If the client never retries, and so has sent no key, Key is random.
	Key string

	// The generated messages have the fields that few backends need, such as Stop, which closes the channel.
	Request  *handlerv1.PushRequest
	Response *handlerv1.PushResponse

	encoder encoder
}

// OnPush lets f handle an event that clients send. Both topics and event are a name, or a prefix followed by *.
// If f returns nil, the client receives the reply "ok".
func OnPush[C, P any](topics, event string, f func(ctx context.Context, push *Push[C], payload P) error) Route {
	serve := func(ctx context.Context, req *handlerv1.PushRequest) (*handlerv1.PushResponse, error) {
		push := newPush[C](req)
		if err := decodeState("claims", req.GetCaller().GetClaims(), &push.Claims); err != nil {
			return nil, err
		}

		payload, err := decodePayload[P](req.GetPayload())
		if err != nil {
			return nil, err
		}

		if err := f(ctx, push, payload); err != nil {
			return nil, err
		}
		return push.Response, push.encoder.err
	}
	return Route{topics: pattern(topics), event: pattern(event), push: serve}
}

func newPush[C any](req *handlerv1.PushRequest) *Push[C] {
	key := req.GetKey()
	if key == "" {
		key = rand.Text()
	}

	return &Push[C]{
		Topic:    req.GetCaller().GetTopic(),
		User:     req.GetCaller().GetUser(),
		Key:      key,
		Request:  req,
		Response: &handlerv1.PushResponse{Reply: &handlerv1.Reply{Status: "ok"}},
	}
}

// Reply sets the payload of the reply, which the client's send returns.
func (p *Push[C]) Reply(payload any) {
	p.Response.Reply.Response = p.encoder.payload(payload)
}

// Broadcast sends an event to all clients of the topic, including the sender. Change the result to choose other
// receivers:
//
//	push.Broadcast("typing", user).ExcludeSender = true
//	push.Broadcast("mention", message).Topic = "user:bob"
func (p *Push[C]) Broadcast(event string, payload any) *handlerv1.Broadcast {
	broadcast := &handlerv1.Broadcast{Event: p.encoder.event(event, payload)}
	p.Response.Broadcasts = append(p.Response.Broadcasts, broadcast)
	return broadcast
}

// Send sends an event to this client alone, before the reply.
func (p *Push[C]) Send(event string, payload any) {
	p.Response.Pushes = append(p.Response.Pushes, p.encoder.event(event, payload))
}

// Assigns decodes what an earlier call has stored with the channel into the pointer v. If nothing is stored, it leaves
// v unchanged.
func (p *Push[C]) Assigns(v any) error {
	return decodeState("assigns", p.Request.GetCaller().GetAssigns(), v)
}

// Assign replaces what is stored with the channel, for its later pushes.
func (p *Push[C]) Assign(assigns any) {
	p.Response.Assigns = p.encoder.text(assigns)
}
