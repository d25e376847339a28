package main

import (
	"context"
	"errors"
	"net/http"

	"github.com/skein-mesh/skein/client"
	"github.com/skein-mesh/skein/client/handler"
)

// connect keeps a banned user from returning with a token that has not expired yet, or without a token.
func (a *app) connect(ctx context.Context, connect *handler.Connect[claims]) error {
	err := a.checkBan(ctx, connect.User)
	if connect.User == "" || errors.Is(err, errForbidden) {
		return handler.Reject("no access")
	}
	return err
}

func (a *app) ban(r *http.Request, user string) (any, error) {
	if user != moderator {
		return nil, errForbidden
	}

	_, err := a.db.Exec(r.Context(), "INSERT INTO bans VALUES ($1)", r.PathValue("user"))
	if err == nil {
		_, err = a.skein.Disconnect(r.Context(), client.Target{User: r.PathValue("user")})
	}
	return "banned", err
}
