package handler

import (
	"context"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

// Join is a client's request to join a topic. C is the type of its claims. The methods build the response, which is
// sent when the function returns nil. Do not call them concurrently, or after that.
type Join[C any] struct {
	Topic  string
	User   string // empty for a guest
	Claims C      // from the verified token or the connect handler; the zero value if there are none

	// The generated messages have the fields that few backends need, such as the id of the connection.
	Request  *handlerv1.JoinRequest
	Response *handlerv1.JoinResponse

	encoder encoder
}

// OnJoin lets f decide about the joins of a topic, or of all topics with a prefix, as in "room:*".
// The client chooses params.
func OnJoin[C, P any](topics string, f func(ctx context.Context, join *Join[C], params P) error) Route {
	serve := func(ctx context.Context, req *handlerv1.JoinRequest) (*handlerv1.JoinResponse, error) {
		caller := req.GetCaller()
		join := &Join[C]{
			Topic:    caller.GetTopic(),
			User:     caller.GetUser(),
			Request:  req,
			Response: &handlerv1.JoinResponse{},
		}
		if err := decodeState("claims", caller.GetClaims(), &join.Claims); err != nil {
			return nil, err
		}

		params, err := decodePayload[P](req.GetParams())
		if err != nil {
			return nil, err
		}

		if err := f(ctx, join, params); err != nil {
			return nil, err
		}
		return join.Response, join.encoder.err
	}
	return Route{topics: pattern(topics), event: "*", join: serve}
}

// Reply sets the payload of the reply to the join. It never rejects the join: for that, return an error. Skein treats
// a payload that has only the status "error" and a response as a fault of the handler.
func (j *Join[C]) Reply(payload any) {
	j.Response.Reply = j.encoder.payload(payload)
}

// Send sends an event to this client alone, after the reply.
func (j *Join[C]) Send(event string, payload any) {
	j.Response.Pushes = append(j.Response.Pushes, j.encoder.event(event, payload))
}

// Assigns decodes what [Connect.Assign] has stored with the socket into the pointer v. If nothing is stored, it leaves
// v unchanged.
func (j *Join[C]) Assigns(v any) error {
	return decodeState("assigns", j.Request.GetCaller().GetAssigns(), v)
}

// Assign stores a struct or a map with the channel, for [Push.Assigns]. The client never sees it.
func (j *Join[C]) Assign(assigns any) {
	j.Response.Assigns = j.encoder.text(assigns)
}

// Track adds the client to the topic's presence list, in a namespace whose presence key is "handler".
func (j *Join[C]) Track(key string, meta any) {
	j.Response.Presence = &handlerv1.Presence{Key: key, Meta: j.encoder.text(meta)}
}

// ExpireAfter limits how long this decision lasts. The client then joins again, and the function decides again.
func (j *Join[C]) ExpireAfter(d time.Duration) {
	j.Response.ExpiresAt = timestamppb.New(time.Now().Add(d))
}
