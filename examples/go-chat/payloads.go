package main

import (
	"context"

	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

const badName = "the name must have 1 to 20 characters: a to z, 0 to 9 and _"

// login has the parameters of a join.
type login struct {
	Name  string `json:"name"`
	Token string `json:"token"`
}

// input is the payload of a push.
type input struct {
	Text string `json:"text"` // of say
	Name string `json:"name"` // of invite
}

// ownReasons is optional. It only replaces the usual reason for a payload that does not fit these structs.
type ownReasons struct{ handlerv1.ChannelHandlerServer }

// Join implements skein.handler.v1.
func (o ownReasons) Join(ctx context.Context, req *handlerv1.JoinRequest) (*handlerv1.JoinResponse, error) {
	resp, err := o.ChannelHandlerServer.Join(ctx, req)
	explain(resp.GetRejection(), badName)
	return resp, err
}

// Push implements skein.handler.v1.
func (o ownReasons) Push(ctx context.Context, req *handlerv1.PushRequest) (*handlerv1.PushResponse, error) {
	resp, err := o.ChannelHandlerServer.Push(ctx, req)
	explain(resp.GetRejection(), "the payload must be an object")
	return resp, err
}

func explain(rejection *handlerv1.Rejection, reason string) {
	if rejection.GetReason() == "invalid payload" {
		rejection.Reason = reason
	}
}
