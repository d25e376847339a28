package webhook

import (
	"context"
	"net"
	"net/url"
	"testing"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/skein-mesh/skein/internal/rawio"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
)

const usualResponse = `{"reply":{"status":"ok"},"broadcasts":[{"event":{"name":"said","payload":{"text":"hello"}}}]}`

var usualPush = &handlerv1.PushRequest{
	Caller:  &handlerv1.Caller{ConnectionId: "edge/abcdefgh/1", Topic: "room:1", JoinRef: "1"},
	Event:   "say",
	Payload: &payloadv1.Payload{Kind: &payloadv1.Payload_Json{Json: `{"text":"hello"}`}},
	Ref:     "2",
}

// The server allocates nothing, so all allocations are the client's.
func BenchmarkPush(b *testing.B) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	defer listener.Close()
	go fasthttp.Serve(listener, func(c *fasthttp.RequestCtx) { c.SetBodyString(usualResponse) })

	settings := &Settings{}
	conn := New(&url.URL{Scheme: "http", Host: listener.Addr().String()}, Config{
		Dial: rawio.Dialer(new(net.Dialer).DialContext), Settings: func() *Settings { return settings }, MaxResponse: 1000,
	})
	defer conn.Close()
	push := func() {
		ctx, cancel := context.WithCancel(b.Context())
		defer cancel()
		if err := conn.Do(ctx, pushCall(usualPush)); err != nil {
			b.Fatal(err)
		}
	}

	push()
	<-time.After(time.Second) // until calls share connections
	b.ReportAllocs()
	for b.Loop() {
		push()
	}
}
