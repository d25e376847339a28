package skeintest_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/client"
	"github.com/skein-mesh/skein/client/handler"
	"github.com/skein-mesh/skein/client/skeintest"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	"github.com/skein-mesh/skein/tests/process"
)

var guest skeintest.Login

func useBuiltProgram(t *testing.T) {
	if testing.Short() {
		t.Skip("it needs the program skein")
	}
	t.Setenv("SKEIN_BIN", filepath.Dir(process.Built(t, "skein")))
}

func TestExample(test *testing.T) {
	useBuiltProgram(test)
	t = test
	Example()
}

// recorder is a test that may fail.
type recorder struct {
	testing.TB
	output   string
	cleanups []func()
}

func (r *recorder) Failed() bool                    { return r.output != "" }
func (r *recorder) Cleanup(f func())                { r.cleanups = append(r.cleanups, f) }
func (r *recorder) Logf(format string, args ...any) { r.output += fmt.Sprintf(format, args...) }

func (r *recorder) Fatalf(format string, args ...any) {
	r.Logf(format, args...)
	runtime.Goexit()
}

func failsWith(t *testing.T, want string, test func(testing.TB)) {
	t.Helper()
	r := &recorder{TB: t}
	var running sync.WaitGroup
	running.Go(func() { test(r) })
	running.Wait()

	for _, cleanup := range slices.Backward(r.cleanups) {
		cleanup()
	}
	if !strings.Contains(r.output, want) {
		t.Errorf("got %q, want a failure with %q", r.output, want)
	}
}

func TestFailedStartSaysWhy(t *testing.T) {
	useBuiltProgram(t)
	failsWith(t, "missing.yaml", func(tb testing.TB) { skeintest.Start(tb, "--config", "missing.yaml") })

	t.Setenv("SKEIN_BIN", t.TempDir())
	failsWith(t, "SKEIN_BIN", func(tb testing.TB) { skeintest.Start(tb) })
}

func TestSkeinEndsWithTheTest(t *testing.T) {
	useBuiltProgram(t)
	var router string
	t.Run("test", func(t *testing.T) {
		skein := skeintest.Start(t)
		router = skein.Router
		skein.Join(t, guest, "presence:1", `{"user_id": "ada"}`)
		process.Eventually(t, process.Patience, "Ada is online", func() bool {
			users, err := skein.Client.ListPresences(t.Context(), "presence:1")
			return err == nil && len(users) == 1
		})
	})

	if conn, err := net.Dial("tcp", router); err == nil {
		conn.Close()
		t.Error("Skein still listens")
	}
}

func TestExpectComparesPayloads(t *testing.T) {
	useBuiltProgram(t)
	room := skeintest.Start(t).Join(t, guest, "room:1", nil)
	const sent = `{"id": 9007199254740993, "n": 1.0, "list": [{"a": 1, "b": null}]}`

	room.Send(t, "other", nil)
	for _, want := range []any{nil, sent, map[string]int{"n": 1}, `{"list": [{"b": null}]}`} {
		room.Send(t, "e", sent)
		room.Expect(t, "e", want)
	}
	room.Expect(t, "other", nil)

	for _, want := range []string{`{"id": 9007199254740992}`, `{"n": "1"}`, `{"n": {}}`, `{"list": []}`, `{"x": null}`} {
		room.Send(t, "e", sent)
		failsWith(t, "has the payload", func(tb testing.TB) { room.Expect(tb, "e", want) })
	}

	for _, size := range []int{200, 70_000} {
		long := map[string]string{"text": strings.Repeat("x", size)}
		room.Send(t, "e", long)
		room.Expect(t, "e", long)
	}
	failsWith(t, "not a JSON object", func(tb testing.TB) { room.TrySend(tb, "e", client.Binary("x")) })
}

// withConnect adds a call to the service of package handler.
type withConnect struct{ handlerv1.ChannelHandlerServer }

func (withConnect) Connect(_ context.Context, req *handlerv1.ConnectRequest) (*handlerv1.ConnectResponse, error) {
	if req.GetInfo().GetUserAgent() != "test" {
		return &handlerv1.ConnectResponse{Rejection: &handlerv1.Rejection{Reason: "not logged in"}}, nil
	}
	return &handlerv1.ConnectResponse{User: req.GetParams()["name"]}, nil
}

func startBackend(t *testing.T) *skeintest.Server {
	type push = handler.Push[struct{}]
	var calls atomic.Int32
	server := grpc.NewServer()
	handlerv1.RegisterChannelHandlerServer(server, withConnect{handler.New(
		handler.OnJoin("room:1", func(_ context.Context, j *handler.Join[struct{}], _ struct{}) error {
			j.Reply(map[string]string{"user": j.User})
			return nil
		}),
		handler.OnPush("*", "bug", func(context.Context, *push, struct{}) error { return errors.New("secret") }),
		handler.OnPush("*", "flaky", func(_ context.Context, p *push, _ struct{}) error {
			if calls.Add(1) < 3 {
				return io.ErrUnexpectedEOF
			}
			p.Reply(map[string]string{"key": p.Key})
			return nil
		}),
	)})

	skein := skeintest.Start(t, "--config", "testdata/skein.yaml")
	skein.Serve(server)
	return skein
}

func TestClientsOfABackend(t *testing.T) {
	useBuiltProgram(t)
	skein := startBackend(t)
	ada := skeintest.Login{Header: http.Header{"User-Agent": {"test"}}, Params: url.Values{"name": {"ada"}}}

	t.Run("joins", func(t *testing.T) {
		failsWith(t, "join room:1: not logged in", func(tb testing.TB) { skein.Join(tb, guest, "room:1", nil) })
		failsWith(t, "join room:2: unknown topic", func(tb testing.TB) { skein.Join(tb, ada, "room:2", nil) })
		if got := skein.Join(t, ada, "room:1", nil).Reply; string(got) != `{"user":"ada"}` {
			t.Errorf("got %s, want Ada", got)
		}
	})

	t.Run("retries keep the key", func(t *testing.T) {
		room := skein.Join(t, ada, "room:1", nil)
		first := string(room.Send(t, "flaky", nil))
		again := string(room.Resend(t))
		next := string(room.Send(t, "flaky", nil))
		if first != again || first == next {
			t.Errorf("got %s, %s and %s, want only the first two to be equal", first, again, next)
		}
	})

	t.Run("an error ends the channel", func(t *testing.T) {
		room := skein.Join(t, ada, "room:1", nil)
		if _, err := room.TrySend(t, "bug", nil); fmt.Sprint(err) != "channel_crash" {
			t.Errorf("got %v, want channel_crash", err)
		}
		failsWith(t, "ended with phx_error", func(tb testing.TB) { room.Send(tb, "flaky", nil) })
	})

	t.Run("a disconnect ends the socket", func(t *testing.T) {
		room := skein.Join(t, ada, "room:1", nil)
		if _, err := skein.Client.Disconnect(t.Context(), client.Target{User: "ada", Reason: "banned"}); err != nil {
			t.Fatal(err)
		}
		room.ExpectEnd(t)
		failsWith(t, "banned", func(tb testing.TB) { room.Expect(tb, "message", nil) })
		room.Close()
	})
}
