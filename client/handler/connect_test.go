package handler_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/client/handler"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

type connect = handler.Connect[named]

func TestConnects(t *testing.T) {
	service := handler.New(handler.OnConnect(func(_ context.Context, c *connect) error {
		switch session := c.Params["session"]; {
		case session == "plain":
			c.LogIn("bob", nil)
		case session != "":
			c.LogIn("bob", named{session})
		case c.User == "" || c.Claims.Name == "Eve":
			c.Assign(named{"a secret"})
			return fmt.Errorf("hidden: %w", handler.Reject("banned"))
		default:
			c.Assign(named{c.User})
		}
		return nil
	}))

	const banned = `rejection {reason: "banned"}`
	for request, want := range map[string]string{
		``:                                       banned,
		`claims: '{"SUB":"ada"}'`:                banned,
		`claims: '{"sub":null}'`:                 banned,
		`claims: '{"sub":"eve","name":"Eve"}'`:   banned,
		`claims: '{"sub":"ada"}'`:                `assigns: '{"name":"ada"}'`,
		`claims: '{"sub":9007199254740993}'`:     `assigns: '{"name":"9007199254740993"}'`,
		`claims: '{"sub":7.0}'`:                  `assigns: '{"name":"7"}'`,
		`params {key: "session" value: "plain"}`: `user: "bob"`,
		`params {key: "session" value: "Bob"}`:   `user: "bob" claims: '{"name":"Bob"}'`,
	} {
		got, err := service.Connect(t.Context(), parse(t, &handlerv1.ConnectRequest{}, request))
		if err != nil || !proto.Equal(got, parse(t, &handlerv1.ConnectResponse{}, want)) {
			t.Errorf("%s: got %v (%v), want %s", request, got, err, want)
		}
	}
}

func TestAFailedConnectAdmitsNobody(t *testing.T) {
	log := captureLog(t)
	for _, c := range []struct {
		f      func() error
		claims string
		logged string
		want   codes.Code
	}{
		{func() error { return io.EOF }, `{"sub":"ada"}`, "user=ada", codes.Unavailable},
		{func() error { return errors.New("secret") }, "", "secret", codes.Internal},
		{func() error { panic("secret") }, "", "connect_test.go", codes.Internal},
		{func() error { return nil }, `{"name":1}`, "decode the claims", codes.Internal},
	} {
		log.Reset()
		service := handler.New(handler.OnConnect(func(context.Context, *connect) error { return c.f() }))
		_, err := service.Connect(t.Context(), &handlerv1.ConnectRequest{Claims: c.claims})
		if status.Code(err) != c.want || strings.Contains(err.Error(), "secret") {
			t.Errorf("got %v, want %v without the text", err, c.want)
		}
		if !strings.Contains(log.String(), c.logged) {
			t.Errorf("got the log %q, want %q", log, c.logged)
		}
	}

	_, err := handler.New().Connect(t.Context(), &handlerv1.ConnectRequest{})
	if status.Code(err) != codes.Unimplemented {
		t.Errorf("got %v without a route, want UNIMPLEMENTED", err)
	}
}

func TestOnConnectHidesOnlyAnotherOnConnect(t *testing.T) {
	admit := handler.OnConnect(func(context.Context, *connect) error { return nil })
	service := handler.New(
		admit,
		handler.OnPush("*", "*", func(context.Context, *push, struct{}) error { return nil }),
		handler.OnJoin("*", func(_ context.Context, j *join, _ struct{}) error {
			var stored named
			err := j.Assigns(&stored)
			j.Reply(stored)
			return err
		}),
	)

	request := parse(t, &handlerv1.JoinRequest{}, `caller {assigns: '{"name":"a"}'}`)
	got, err := service.Join(t.Context(), request)
	if got.GetReply().GetJson() != `{"name":"a"}` {
		t.Errorf("got %v (%v), want the assigns of the socket", got, err)
	}

	defer func() {
		if got := fmt.Sprint(recover()); !strings.Contains(got, "second OnConnect") {
			t.Errorf("got %s, want a panic about the second route", got)
		}
	}()
	handler.New(admit, admit)
}
