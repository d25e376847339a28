package cli

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/internal/testkit"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// scriptedStreams plays one part of a script for each call, and repeats the last one. A stream ends with a status code,
// or else without an error.
func scriptedStreams(script string) *fakeRouter {
	streams := strings.Split(script, "|")
	var calls atomic.Int64
	return &fakeRouter{subscribe: func(_ *routerv1.SubscribeRequest, out routerv1.RouterService_SubscribeServer) error {
		steps, token := streams[min(int(calls.Add(1)), len(streams))-1], new("token")
		for step := range strings.FieldsSeq(steps) {
			r := &routerv1.SubscribeResponse{}
			switch step {
			case "new", "continued":
				subscribed := &routerv1.Subscribed{Router: "r", Continued: new(step == "continued")}
				r.Kind = &routerv1.SubscribeResponse_Subscribed{Subscribed: subscribed}
			case "moving":
				r.Kind = &routerv1.SubscribeResponse_Moving{Moving: &routerv1.Moving{}}
			case "message":
				r.Kind = &routerv1.SubscribeResponse_Message{Message: &routerv1.Message{Topic: "t", Event: "e"}}
			case "pause":
				time.Sleep(20 * time.Second) // virtual time
				continue
			case "silence":
				<-out.Context().Done()
				return nil
			default:
				var code codes.Code
				if err := code.UnmarshalJSON([]byte(`"` + step + `"`)); err != nil {
					return err
				}
				return status.Error(code, strings.ToLower(step))
			}
			r.ResumeToken = token
			if err := out.Send(r); err != nil {
				return err
			}
		}
		return nil
	}}
}

func TestTailAcrossStreams(t *testing.T) {
	const (
		listening = "Listening through r; ctrl-C ends.\n"
		lost      = "skein: messages may be lost: subscription through 127.0.0.1:5000: "
		failed    = "skein: subscription through 127.0.0.1:5000: "
		ended     = "skein: messages may be lost: 127.0.0.1:5000 ended the subscription: it may be restarting\n"
		silent    = "the router has stopped responding\n"
	)
	for script, want := range map[string]struct {
		stderr string
		code   int
	}{
		"new moving UNAVAILABLE | UNAVAILABLE | continued message": {listening + listening, 0},
		"new moving UNAVAILABLE | new message":                     {listening + lost + "unavailable\n", 1},
		"new moving INTERNAL | UNAVAILABLE":                        {listening + failed + "unavailable\n", 1},
		"new moving UNAVAILABLE | ABORTED":                         {listening + failed + "aborted\n", 1},
		"new INTERNAL | continued message":                         {listening + listening, 0},
		"new UNAVAILABLE | new message":                            {listening + lost + "unavailable\n", 1},
		"new UNAVAILABLE | INTERNAL | continued message":           {listening + failed + "unavailable\n", 1},
		"new RESOURCE_EXHAUSTED | continued message":               {listening + failed + "resource_exhausted\n", 1},
		"UNAVAILABLE | new message":                                {failed + "unavailable\n", 1},
		"silence | silence | new message":                          {listening, 0},
		"new silence | new message":                                {listening + lost + silent, 1},
		"new silence | silence":                                    {listening + failed + silent, 1},
		"new pause message | new message":                          {listening + lost + silent, 1},
		"new pause message | new message # --failure-timeout=15s":  {listening, 0},
		"new | new": {listening + ended, 1},
	} {
		script, flags, _ := strings.Cut(script, "#")
		args := append([]string{"tail", "t", "--count", "1", "--router", "127.0.0.1:5000"}, strings.Fields(flags)...)
		testkit.Bubble(t, func(t *testing.T) {
			port, server := bufconn.Listen(1<<16), rpc.NewServer(telemetry.Nop(), telemetry.Nop().Log)
			routerv1.RegisterRouterServiceServer(server, scriptedStreams(script))
			go server.Serve(port)
			defer time.Sleep(time.Minute) // virtual time, until the timers of gRPC have ended
			defer server.Stop()
			dial := func(ctx context.Context, _ string) (net.Conn, error) { return port.DialContext(ctx) }
			var stdout, stderr strings.Builder
			code := Main(t.Context(), Env{
				Args: args, Stdout: &stdout, Stderr: &stderr,
				Getenv: func(string) string { return "" }, Dial: []grpc.DialOption{grpc.WithContextDialer(dial)},
			})
			if code != want.code || stderr.String() != want.stderr || (stdout.Len() > 0) != (code == 0) {
				t.Errorf("%s: got exit %d, %q and %q, want exit %d and %q",
					script, code, &stdout, &stderr, want.code, want.stderr)
			}
		})
	}
}
