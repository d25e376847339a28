package main

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/skein-mesh/skein/client/handler"
)

func (a *app) join(ctx context.Context, join *handler.Join[claims], _ struct{}) error {
	join.ExpireAfter(10 * time.Minute) // the page then joins again, and is checked again
	return a.authorize(ctx, join.Topic, join.User)
}

func (a *app) authorize(ctx context.Context, topic, user string) error {
	err := a.checkMember(ctx, roomOf(topic), user)
	if errors.Is(err, errForbidden) {
		return handler.Reject("not your room")
	}
	return err
}

func roomOf(topic string) string { return strings.TrimPrefix(topic, "room:") }
