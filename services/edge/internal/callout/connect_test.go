package callout

import (
	"context"
	"errors"
	"net/http"
	"net/netip"
	"net/url"
	"reflect"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/pkg/channel"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
	"github.com/skein-mesh/skein/services/edge/internal/live"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
)

var empty transport.Request

func request() *transport.Request {
	u, _ := url.Parse("http://example.com/socket/websocket?vsn=2.0.0&a=1&a=2")
	return &transport.Request{
		Connection: 9, Transport: transport.WebSocket, URL: u, Params: u.Query(), Origin: "https://page", HasOrigin: true,
		Remote: netip.MustParseAddrPort("[::ffff:10.1.2.3]:4711"), AuthToken: "secret",
		Header: http.Header{
			"User-Agent": {"browser\xff"}, "X-Two": {"2"}, "X-One": {"1", "1b"}, "Traceparent": {"tp"}, "Tracestate": {"ts"},
			"Sec-Websocket-Version": {"13"}, "Cookie": {"private"},
		},
	}
}

func TestConnect(t *testing.T) {
	inWorld(t, defaults(), func(t *testing.T, w *world) {
		a := w.serve("a", &router{connect: &handlerv1.ConnectResponse{User: "ann", Assigns: `{"a":1}`}})
		got, err := w.Connect(t.Context(), request(), []byte(`{"sub":"x"}`))
		if want := (ConnectResponse{User: "ann", Assigns: []byte(`{"a":1}`)}); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, %v", got, err)
		}
		want := &handlerv1.ConnectRequest{
			ConnectionId: "e1/z/9", Params: map[string]string{"vsn": "2.0.0", "a": "2"}, Claims: `{"sub":"x"}`,
			Info: &handlerv1.ConnectInfo{
				Mount: "/socket", Transport: "websocket", Uri: "http://example.com/socket/websocket?vsn=2.0.0&a=1&a=2",
				PeerAddress: "10.1.2.3", PeerPort: 4711, UserAgent: "browser\uFFFD", Origin: "https://page", AuthToken: "secret",
				XHeaders:            []*handlerv1.Header{{Name: "x-one", Value: "1"}, {Name: "x-one", Value: "1b"}, {Name: "x-two", Value: "2"}},
				TraceContextHeaders: []*handlerv1.Header{{Name: "traceparent", Value: "tp"}, {Name: "tracestate", Value: "ts"}},
				SecWebsocketHeaders: []*handlerv1.Header{{Name: "sec-websocket-version", Value: "13"}},
			},
		}
		if requests := a.take(); len(requests) != 1 || !proto.Equal(requests[0].(proto.Message), want) {
			t.Errorf("requests: %v\nwant %v", requests, want)
		}
		for rejection, want := range map[*handlerv1.Rejection]ConnectResponse{
			{}:                                {Refused: true, Status: 403},
			{HttpStatus: 429, Reason: "slow"}: {Refused: true, Status: 429, Reason: "slow"},
		} {
			a.connect = &handlerv1.ConnectResponse{Rejection: rejection}
			if got, err := w.Connect(t.Context(), request(), nil); err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("got %+v, %v", got, err)
			}
		}
		if ok, err := w.CheckOrigin(t.Context(), request()); !ok || err != nil {
			t.Errorf("got %v, %v", ok, err)
		}
	})
}

func TestHandlersReceiveOnlyConfiguredParts(t *testing.T) {
	for part, want := range map[string]*handlerv1.ConnectInfo{
		"":                  {},
		PeerData:            {PeerAddress: "10.1.2.3", PeerPort: 4711},
		XHeaders:            {XHeaders: []*handlerv1.Header{{Name: "x-one", Value: "1"}, {Name: "x-one", Value: "1b"}, {Name: "x-two", Value: "2"}}},
		URI:                 {Uri: "http://example.com/socket/websocket?vsn=2.0.0&a=1&a=2"},
		UserAgent:           {UserAgent: "browser\uFFFD"},
		TraceContextHeaders: {TraceContextHeaders: []*handlerv1.Header{{Name: "traceparent", Value: "tp"}, {Name: "tracestate", Value: "ts"}}},
		SecWebSocketHeaders: {SecWebsocketHeaders: []*handlerv1.Header{{Name: "sec-websocket-version", Value: "13"}}},
		AuthToken:           {AuthToken: "secret"},
	} {
		want.Mount, want.Transport, want.Origin = "/socket", "websocket", "https://page"
		c := &Callout{cfg: live.Fixed(Config{ConnectInfo: []string{part}})}
		if got := c.info(request()); !proto.Equal(got, want) {
			t.Errorf("%s: got %v", part, got)
		}
	}
}

func TestConnectTimeout(t *testing.T) {
	cfg := defaults()
	cfg.ConnectTimeout, cfg.WaitBytes = time.Second, oneCall
	inWorld(t, cfg, func(t *testing.T, w *world) {
		w.serve("a", &router{before: stuck})
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if _, err := w.Connect(ctx, &empty, nil); !errors.Is(err, channel.ErrTimeout) || time.Since(began) != time.Millisecond {
			t.Errorf("got %v after %s", err, time.Since(began))
		}
		ctx, cancel = context.WithCancel(t.Context())
		time.AfterFunc(time.Millisecond, cancel)
		if _, err := w.CheckOrigin(ctx, &empty); !errors.Is(err, channel.ErrUnavailable) || time.Since(began) != 2*time.Millisecond {
			t.Errorf("got %v after %s", err, time.Since(began))
		}
		began = time.Now()
		if _, err := w.Connect(t.Context(), &empty, nil); !errors.Is(err, channel.ErrTimeout) || time.Since(began) != time.Second {
			t.Errorf("got %v after %s", err, time.Since(began))
		}
		time.AfterFunc(time.Millisecond, w.stop)
		if _, err := w.Connect(t.Context(), &empty, nil); err == nil {
			t.Error("no error after the stop")
		}
	})
}

func jsonOf(text string) *payloadv1.Payload {
	return &payloadv1.Payload{Kind: &payloadv1.Payload_Json{Json: text}}
}

func TestConvertResponses(t *testing.T) {
	resp := &handlerv1.PushResponse{
		Reply: &handlerv1.Reply{Response: &payloadv1.Payload{Kind: &payloadv1.Payload_Binary{Binary: []byte{1}}}}, Assigns: `{}`, Stop: true,
		Pushes:   []*handlerv1.Event{{Name: "p", Payload: jsonOf(`[1]`)}},
		Presence: &handlerv1.PushResponse_Track{Track: &handlerv1.Presence{Key: "ann", Meta: `{"m":1}`}},
	}
	text := func(s string) protocol.Payload { return protocol.Payload{Data: []byte(s)} }
	want := protocol.PushResponse{
		Reply: &protocol.Reply{Status: "ok", Payload: protocol.Payload{Data: []byte{1}, Binary: true}}, Assigns: []byte(`{}`), Stop: true,
		Pushes:   []protocol.Event{{Name: "p", Payload: text("[1]")}},
		Presence: &protocol.Presence{Key: "ann", Meta: []byte(`{"m":1}`)},
	}
	if got := pushResponse(resp); !reflect.DeepEqual(got, want) { //nolint:govet // its error is nil
		t.Errorf("got %+v\nwant %+v", got, want)
	}
	if got := pushResponse(&handlerv1.PushResponse{Presence: &handlerv1.PushResponse_Untrack{Untrack: &handlerv1.Untrack{}}}); !reflect.DeepEqual(got, protocol.PushResponse{Untrack: true}) { //nolint:govet // its error is nil
		t.Errorf("got %+v", got)
	}
	refused := joinResponse(&handlerv1.JoinResponse{Rejection: &handlerv1.Rejection{}})
	if want := (protocol.JoinResponse{Refused: true, Reply: protocol.Reply{Status: "error", Payload: text("{}")}}); !reflect.DeepEqual(refused, want) {
		t.Errorf("got %+v", refused)
	}
}

func TestEveryLeaveReasonIsConverted(t *testing.T) {
	seen := map[handlerv1.LeaveReason]bool{}
	for r := protocol.LeftByClient; r <= protocol.LeftLost; r++ {
		seen[reasonOf(r)] = true
	}
	if len(seen) != len(handlerv1.LeaveReason_name)-1 || seen[handlerv1.LeaveReason_LEAVE_REASON_UNSPECIFIED] {
		t.Errorf("got %v", seen)
	}
}

func TestValidate(t *testing.T) {
	if err := defaults().Validate(); err != nil {
		t.Error(err)
	}
	err := Config{ConnectInfo: []string{"cookies"}}.Validate()
	for _, want := range []string{`connect-info: "cookies" is none of peer_data, `, "connect-timeout: ", "handler-wait-bytes: "} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q is missing in: %v", want, err)
		}
	}
}
