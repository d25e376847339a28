package handlers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/skein-mesh/skein/internal/callstream"
	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/pkg/channel"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/handlers/webhook"
)

// never is longer than any test.
const never = 24 * time.Hour

// behaviour decides about the nth run of a message, from 1. Without a response or an error, the message is broadcast.
type behaviour func(message string, n int) (time.Duration, *handlerv1.PushResponse, error)

// takes lets messages that begin with "slow" need a time.
func takes(d time.Duration) behaviour {
	return func(message string, _ int) (time.Duration, *handlerv1.PushResponse, error) {
		if strings.HasPrefix(message, "slow") {
			return d, nil, nil
		}
		return 10 * time.Millisecond, nil, nil
	}
}

// slowApp is a backend behind a proxy and an edge. Like most servers, it finishes requests whose caller has left.
type slowApp struct {
	handlerv1.UnimplementedChannelHandlerServer
	*world

	behave behaviour
	edge   *callstream.Client
	began  time.Time
	over   chan struct{} // ends the requests that are left

	lock       sync.Mutex // guards the fields below
	runs       map[string]int
	busy, most map[string]int // workers by message; "" counts all
	published  []string
}

// withSlowApp runs a test over "http" or "grpc".
func withSlowApp(t *testing.T, over string, calls int, behave behaviour, test func(t *testing.T, a *slowApp)) {
	t.Helper()
	target := map[string]string{"http": "http://app:1", "grpc": "passthrough:///app:1"}[over]
	withSlowAppAt(t, target, calls, behave, test)
}

// withSlowAppAt is withSlowApp for any target with the address app:1.
func withSlowAppAt(t *testing.T, target string, calls int, behave behaviour, test func(t *testing.T, a *slowApp)) {
	t.Helper()
	rooms := []namespace.Namespace{
		{Topics: "room:*", Join: namespace.JoinHandler, Push: namespace.PushHandler, Handler: target},
	}
	inWorld(t, calls, rooms, func(t *testing.T, w *world) {
		a := &slowApp{world: w, behave: behave, began: time.Now(), over: make(chan struct{})}
		a.runs, a.busy, a.most = map[string]int{}, map[string]int{}, map[string]int{}
		w.publish = func(_ context.Context, b *meshv1.Broadcast, keys callstream.Keys, done func(string, error)) {
			a.lock.Lock()
			defer a.lock.Unlock()
			a.published = append(a.published, b.GetEvent())
			keys.Stored(channel.Position{Epoch: 1, Offset: uint64(len(a.published))})
			done("owner", nil)
		}
		if _, overHTTP := httpURL(target); overHTTP {
			defer a.serveHTTP(target)()
		} else {
			w.serve("app:1", a)
		}
		w.serveProxy()
		conn, err := rpc.Dial("passthrough:///router:1", grpc.WithContextDialer(w.dial))
		if err != nil {
			t.Fatal(err)
		}
		a.edge = callstream.NewClient(t.Context(), conn, telemetry.Nop())
		defer a.edge.Close()
		defer close(a.over)
		defer w.Finish()
		test(t, a)
	})
}

// unchecked has no health checks, which would use the real network.
type unchecked struct{ *webhook.Conn }

func (unchecked) Check(context.Context) error { return nil }

func (a *slowApp) serveHTTP(target string) (stop func()) {
	listener := bufconn.Listen(1 << 16)
	a.listeners["app:1"] = listener
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var req struct{ Event string }
		json.NewDecoder(r.Body).Decode(&req)
		resp, err := a.Push(r.Context(), &handlerv1.PushRequest{Event: req.Event})
		if err != nil {
			w.WriteHeader(map[codes.Code]int{codes.Unavailable: 503, codes.Internal: 500}[status.Code(err)])
			return
		}
		body, _ := protojson.Marshal(resp)
		w.Write(body)
	})}
	go server.Serve(listener)
	base, _ := url.Parse(target)
	b := a.backend(target)
	b.conn = unchecked{webhook.New(base, webhook.Config{
		Settings: func() *webhook.Settings { return &a.routes().requests }, MaxResponse: MaxResponse, Log: a.Proxy.log,
		Dial: func(ctx context.Context, _, address string) (net.Conn, error) { return a.dial(ctx, address) },
	})}
	return func() { server.Close() }
}

func (a *slowApp) occupy(message string, by int) (run int) {
	a.lock.Lock()
	defer a.lock.Unlock()
	for _, name := range []string{message, ""} {
		a.runs[name] += max(by, 0)
		a.busy[name] += by
		a.most[name] = max(a.most[name], a.busy[name])
	}
	return a.runs[message]
}

func (a *slowApp) Push(_ context.Context, req *handlerv1.PushRequest) (*handlerv1.PushResponse, error) {
	message := req.GetEvent()
	d, resp, err := a.behave(message, a.occupy(message, 1))
	defer a.occupy(message, -1)
	select {
	case <-time.After(d):
	case <-a.over:
	}
	if resp == nil && err == nil {
		resp = broadcasts(message)
	}
	return resp, err
}

func broadcasts(events ...string) *handlerv1.PushResponse {
	resp := &handlerv1.PushResponse{Reply: &handlerv1.Reply{Status: "ok"}}
	for _, name := range events {
		resp.Broadcasts = append(resp.Broadcasts, &handlerv1.Broadcast{Event: &handlerv1.Event{Name: name}})
	}
	return resp
}

// as returns the caller for a user, who may be empty, on a connection.
func as(user string, connection int) *handlerv1.Caller {
	return &handlerv1.Caller{ConnectionId: fmt.Sprintf("e1/a/%d", connection+1), Topic: "room:1", User: user, JoinRef: "1"}
}

// once makes one call of an edge. The message is its event, and with keyed also its key.
func (a *slowApp) once(who *handlerv1.Caller, message string, keyed bool) (*handlerv1.PushResponse, error) {
	req, resp := &handlerv1.PushRequest{Caller: who, Event: message}, &handlerv1.PushResponse{}
	call := &callstream.Call{Method: callstream.Push.Method, Request: req, Response: resp}
	if keyed {
		req.Key, call.Key = message, who.GetUser()+message
	}
	ctx, cancel := context.WithTimeout(a.t.Context(), 5*time.Second)
	defer cancel()
	_, err := a.edge.Do(ctx, call)
	return resp, err
}

// delivery is what the client of send has seen.
type delivery struct {
	took     time.Duration
	failures []time.Duration // since the start of the test
	resp     *handlerv1.PushResponse
	err      error
}

func (d delivery) String() string {
	return fmt.Sprintf("%v, %v after %s and failures at %s", d.resp, d.err, d.took, d.failures)
}

// send repeats a message like an edge and its client, for up to a time.
func (a *slowApp) send(who *handlerv1.Caller, message string, patience time.Duration) (d delivery) {
	for began := time.Now(); d.took < patience; {
		d.resp, d.err = a.once(who, message, true)
		d.took = time.Since(began)
		switch {
		case !(pushResult{err: d.err}).temporary():
			return d
		case !errors.Is(d.err, callstream.ErrPending):
			pause := min(100*time.Millisecond<<min(len(d.failures), 6), 5*time.Second)
			d.failures = append(d.failures, time.Since(a.began))
			if status.Code(d.err) == codes.ResourceExhausted { // an edge passes on no other time
				pause = max(pause, callstream.RetryAfter(d.err))
			}
			time.Sleep(pause) // virtual time
		}
	}
	return d
}

// chatter lets another user push once a second. The result ends that, and returns the slowest push.
func (a *slowApp) chatter() (stop func() time.Duration) {
	stopped, slowest := make(chan struct{}), make(chan time.Duration)
	go func() {
		var longest time.Duration
		for {
			select {
			case <-stopped:
				slowest <- longest
				return
			case <-time.After(time.Second):
			}
			began := time.Now()
			if _, err := a.once(as("other", 999), "chatter", false); err != nil {
				a.t.Errorf("the push of another user failed: %v", err)
			}
			longest = max(longest, time.Since(began))
		}
	}()
	return func() time.Duration { close(stopped); return <-slowest }
}

// seen returns the broadcasts without those of chatter.
func (a *slowApp) seen() []string {
	a.lock.Lock()
	defer a.lock.Unlock()
	return slices.DeleteFunc(slices.Clone(a.published), func(event string) bool { return event == "chatter" })
}

// load returns the runs of a message, and the most workers that it has occupied.
func (a *slowApp) load(message string) (runs, workers int) {
	a.lock.Lock()
	defer a.lock.Unlock()
	return a.runs[message], a.most[message]
}
