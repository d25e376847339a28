package handler

import (
	"context"
	"encoding/json"
	"strings"

	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

// Connect is a client's request to open a socket. C is the type of its claims. The methods build the response, which
// is sent when the function returns nil. Do not call them concurrently, or after that.
type Connect[C any] struct {
	User   string            // the claim sub of the verified token; empty if there is none
	Claims C                 // from the verified token; the zero value if there is none
	Params map[string]string // the client chooses them

	// The generated messages have the fields that few backends need, such as the cookies and the client's address.
	Request  *handlerv1.ConnectRequest
	Response *handlerv1.ConnectResponse

	encoder encoder
}

// OnConnect lets f decide about each new socket, if the configuration has "connect: handler".
//
// Skein rejects an invalid token by itself, but calls f for a socket that has no token. Unless your app has guests or
// another kind of login, reject a socket whose User is empty. Otherwise a banned user could connect without a token,
// and send it with each join instead. If the option token_user_claim names another claim than sub, read the user from
// Claims.
func OnConnect[C any](f func(ctx context.Context, connect *Connect[C]) error) Route {
	serve := func(ctx context.Context, req *handlerv1.ConnectRequest) (*handlerv1.ConnectResponse, error) {
		connect := &Connect[C]{
			User:     subjectOf(req.GetClaims()),
			Params:   req.GetParams(),
			Request:  req,
			Response: &handlerv1.ConnectResponse{},
		}
		if err := decodeState("claims", req.GetClaims(), &connect.Claims); err != nil {
			return nil, err
		}

		if err := f(ctx, connect); err != nil {
			return nil, err
		}
		return connect.Response, connect.encoder.err
	}
	return Route{topics: "*", event: "*", connect: serve}
}

// subjectOf returns the claim sub, which is a string or a number, or else "".
func subjectOf(claims string) string {
	var all map[string]json.RawMessage // a struct would also take a claim named SUB
	if json.Unmarshal([]byte(claims), &all) != nil {
		return ""
	}

	var name string
	if json.Unmarshal(all["sub"], &name) == nil {
		return name
	}

	var number json.Number
	if json.Unmarshal(all["sub"], &number) == nil {
		return strings.TrimSuffix(number.String(), ".0") // as edges name the user
	}
	return ""
}

// LogIn names the user of a socket that has another login than a token, such as a session cookie. Rules and later
// functions read claims like those of a token, but they open a topic with "join: token" only if the claim topics lists
// it, or if its pattern uses a claim. Pass nil if the user has no further claims.
func (c *Connect[C]) LogIn(user string, claims any) {
	c.Response.User = user
	if claims != nil {
		c.Response.Claims = c.encoder.text(claims)
	}
}

// Assign stores a struct or a map with the socket, for [Join.Assigns] and [Push.Assigns]. The client never sees it.
func (c *Connect[C]) Assign(assigns any) {
	c.Response.Assigns = c.encoder.text(assigns)
}
