// This chat has an HTTP server for pages, a gRPC server for Skein, and a client that calls Skein.
package main

import (
	"cmp"
	"context"
	"log"
	"net"
	"net/http"
	"os"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/skein-mesh/skein/client"
	"github.com/skein-mesh/skein/client/handler"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	"google.golang.org/grpc"
)

type app struct {
	db       *pgxpool.Pool
	skein    *client.Client
	tokenKey []byte
}

func (a *app) routes() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /", http.FileServer(http.Dir("static")))
	mux.HandleFunc("GET /login/{user}", logIn)
	mux.Handle("GET /token", a.route(a.token))
	mux.Handle("POST /wave/{to}", a.route(a.wave))
	mux.Handle("GET /waves", a.route(a.waves))
	mux.Handle("GET /rooms/{room}/messages", a.route(a.messages))
	mux.Handle("GET /rooms/{room}/members", a.route(a.members))
	mux.Handle("DELETE /rooms/{room}/members/{member}", a.route(a.remove))
	mux.Handle("POST /bans/{user}", a.route(a.ban))
	mux.Handle("POST /rooms/{room}/messages/{id}/redact", a.route(a.redact))
	return http.NewCrossOriginProtection().Handler(mux)
}

func (a *app) handlers() *grpc.Server {
	server := grpc.NewServer()
	handlerv1.RegisterChannelHandlerServer(server, handler.New(
		handler.OnConnect(a.connect),
		handler.OnJoin("room:*", a.join),
		handler.OnPush("room:*", "say", a.say),
	))
	return server
}

func main() {
	ctx := context.Background()
	if os.Getenv("OTEL_EXPORTER_OTLP_ENDPOINT") != "" {
		startTracing(ctx)
	}

	a := &app{
		db:       must(pgxpool.New(ctx, cmp.Or(os.Getenv("DATABASE_URL"), "postgres:///chat"))),
		skein:    must(client.FromEnv()),
		tokenKey: must(os.ReadFile("token.key")),
	}

	listener := must(net.Listen("tcp", "127.0.0.1:50051"))
	go func() { log.Fatal(a.handlers().Serve(listener)) }()
	log.Fatal(http.ListenAndServe("127.0.0.1:8000", a.routes()))
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
