package handlers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"sync"
	"testing"
	"time"

	"go.opentelemetry.io/otel/metric/noop"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/skein-mesh/skein/internal/callstream"
	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/telemetry"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/handlers/webhook"
)

// observed is what the users of an incident have seen.
type observed struct {
	*pooledApp

	edges []*callstream.Client // one for each router

	// Guarded by the mutex of the application.
	channels     map[string]chan struct{} // has an element while the edge makes a call for the channel
	published    map[string]int
	sent         map[string]error // the final result of each troubled message of send
	slowestPage  time.Duration
	pages, slow  int // all pages, and those that took over a second
	othersFailed int
	othersFail   time.Duration // since when the pushes of other users have failed; 0 after a success
	lockOut      time.Duration // the longest of these times
}

// startRouter returns the connection of an edge to a new router.
func (o *observed) startRouter(w *world, name string) (edge *callstream.Client, stop func()) {
	target := map[string]string{"http": "http://app:1", "grpc": "passthrough:///app:1"}[o.over]
	rooms := []namespace.Namespace{
		{Topics: "room:*", Join: namespace.JoinOpen, Push: namespace.PushHandler, Handler: target},
	}
	rooms[0].SetDefaults()
	p, err := newWithConfig(Config{Settings: namespace.Settings{Namespaces: rooms}, Calls: o.calls}, Deps{
		Dial: Dial(telemetry.Nop(), grpc.WithContextDialer(w.dial)), Meter: noop.Meter{}, Log: slog.New(slog.DiscardHandler),
		Publish: func(_ context.Context, b *meshv1.Broadcast, _ callstream.Keys, done func(string, error)) {
			o.locked(func() { o.published[b.GetEvent()]++ })
			done("owner", nil)
		},
	})
	if err != nil {
		w.t.Fatal(err)
	}
	b := p.backends.configured(target)
	if base, _ := url.Parse(target); o.over == "http" {
		b.conn = webhook.New(base, webhook.Config{
			Settings: func() *webhook.Settings { return &p.routes().requests }, MaxResponse: MaxResponse, Log: p.log,
			Dial: func(ctx context.Context, _, address string) (net.Conn, error) { return w.dial(ctx, address) },
		})
	}
	w.serve(name, &fake{}, func(s grpc.ServiceRegistrar) {
		meshv1.RegisterHandlerCallServiceServer(s, callstream.NewServer(p, telemetry.Nop()))
	})
	conn, err := rpc.Dial("passthrough:///"+name, grpc.WithContextDialer(w.dial))
	if err != nil {
		w.t.Fatal(err)
	}
	edge = callstream.NewClient(w.t.Context(), conn, telemetry.Nop())
	return edge, func() { p.Finish(); edge.Close(); b.close() }
}

// push is what an edge does with one push of a connection. It makes one call of a channel at a time, calls the owner of
// the topic, and asks again while the result is pending.
func (o *observed) push(ctx context.Context, connection int, topic, message string, keyed bool) error {
	who := as(fmt.Sprint("u", connection), connection)
	who.Topic = topic
	if o.oneUser && connection < o.messages {
		who.User = "u0"
	}
	req := pushOf(who, message)
	if topic == "room:typing" {
		req.Event = "typing"
	}
	call := &callstream.Call{Method: callstream.Push.Method, Request: req, Response: &handlerv1.PushResponse{}}
	if keyed {
		req.Key, call.Key = message, message
	}

	busy := o.channel(who)
	busy <- struct{}{}
	defer func() { <-busy }()

	owner := o.edges[int(crc32.ChecksumIEEE([]byte(topic)))%len(o.edges)]
	for {
		limited, cancel := context.WithTimeout(ctx, 5*second)
		_, err := owner.Do(limited, call)
		cancel()
		if !errors.Is(err, callstream.ErrPending) {
			return err
		}
	}
}

func (o *observed) channel(who *handlerv1.Caller) (busy chan struct{}) {
	name := who.GetConnectionId() + who.GetTopic()
	o.locked(func() {
		if o.channels[name] == nil {
			o.channels[name] = make(chan struct{}, 1)
		}
		busy = o.channels[name]
	})
	return busy
}

// room returns the topic of a user who meets the trouble.
func (c incident) room(user int) string {
	if c.oneRoom {
		return "room:trouble"
	}
	return fmt.Sprint("room:trouble", user)
}

// send repeats a message like a client. Its edge passes on a time to retry only with overloaded.
func (o *observed) send(ctx context.Context, user int, topic, message string) {
	random := rand.New(rand.NewPCG(o.seed, uint64(user)))
	for failures := 0; ctx.Err() == nil; failures++ {
		err := o.push(ctx, user, topic, message, true)
		if !(pushResult{err: err}).temporary() {
			o.locked(func() { o.sent[message] = err })
			return
		}

		pause := min(100*time.Millisecond<<min(failures, 6), 5*second)
		pause -= time.Duration(random.Int64N(int64(pause / 2)))
		if status.Code(err) == codes.ResourceExhausted {
			pause = max(pause, callstream.RetryAfter(err))
		}
		o.sleep(ctx, pause)
	}
}

// pushPlainly makes plain pushes until one succeeds, or the trouble is over. If the first is only slow, one follows it.
func (o *observed) pushPlainly(ctx context.Context, user int) {
	for n := 0; o.push(ctx, user, o.room(user), numbered(user, n), o.left) != nil; n++ {
		if o.left || o.endsByItself() && n == 1 || o.now() > troubleBegins+o.lasts {
			return
		}
		o.sleep(ctx, second/2)
	}
}

// pushCalmly makes the push of a user who meets no trouble.
func (o *observed) pushCalmly(ctx context.Context, n int) {
	user := 1000 + n%30
	err := o.push(ctx, user, fmt.Sprint("room:calm", user), numbered(user, n), false)
	o.locked(func() {
		switch {
		case err == nil:
			o.othersFail = 0
		case ctx.Err() == nil:
			o.othersFailed++
			o.othersFail = cmp.Or(o.othersFail, o.now())
			o.lockOut = max(o.lockOut, o.now()-o.othersFail)
		}
	})
}

func numbered(user, n int) string { return fmt.Sprintf(`{"id":"%d-%d"}`, user, n) }

// traffic runs the users and the pages until the trouble is over, or for at most ten minutes.
func (o *observed) traffic() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	var troubled, all sync.WaitGroup
	every := func(interval time.Duration, f func(n int)) {
		for n := 0; interval > 0 && o.sleep(ctx, interval); n++ {
			all.Go(func() { f(n) })
		}
	}
	all.Go(func() {
		every(second/2, func(int) {
			began := time.Now()
			o.work(ctx, func() time.Duration { return quickWork })
			took := time.Since(began)
			o.locked(func() {
				o.slowestPage, o.pages, o.slow = max(o.slowestPage, took), o.pages+1, o.slow+int(min(took/second, 1))
			})
		})
	})
	all.Go(func() { every(o.others, func(n int) { o.pushCalmly(ctx, n) }) })
	all.Go(func() { every(o.typing, func(n int) { o.push(ctx, 2000+n%30, "room:typing", "{}", false) }) })
	for user := range 3 * o.routers * oneIf(o.warm) {
		o.push(ctx, 3000+user, "room:calm", numbered(3000+user, 0), false)
	}
	if o.hasInnocent() {
		all.Go(func() {
			o.sleep(ctx, innocentBegins)
			o.send(ctx, innocent, "room:innocent", numbered(innocent, 0))
		})
	}
	for user := range o.messages {
		troubled.Go(func() {
			o.sleep(ctx, troubleBegins+time.Duration(user)*o.spacing)
			if !o.plain {
				o.send(ctx, user, o.room(user), numbered(user, 0))
				return
			}
			o.pushPlainly(ctx, user)
			o.sleep(ctx, time.Minute)
		})
	}
	if o.hopeless() {
		defer time.AfterFunc(5*time.Minute, cancel).Stop()
	}
	troubled.Wait()
	cancel()
	all.Wait()
	o.sleep(context.Background(), 10*second) // the application works off its queue
}

// hopeless reports whether the troubled messages can never succeed.
func (c incident) hopeless() bool {
	return c.trouble == "stuck" || c.trouble == "slow" && c.limit > 0 && c.lasts > c.limit
}

// hasInnocent reports whether a slow message joins stuck ones, in an application that has room for all their calls.
func (c incident) hasInnocent() bool {
	hasRoom := c.pool == 1000 || c.cancels && c.pool > c.messages+2
	return c.trouble == "stuck" && !c.plain && c.calls > c.messages && hasRoom
}

// observe runs an incident with real routers, in virtual time.
func observe(t *testing.T, c incident) (o *observed) {
	t.Helper()
	inWorld(t, 1, nil, func(_ *testing.T, w *world) {
		app := &pooledApp{
			incident: c, began: time.Now(), taken: make(chan struct{}, c.pool), ended: make(chan struct{}),
			requests: map[string][]*request{}, working: map[string]int{}, stored: map[string]time.Duration{},
		}
		o = &observed{pooledApp: app, published: map[string]int{}, sent: map[string]error{}}
		o.channels = map[string]chan struct{}{}
		if c.over == "http" {
			listener, server := bufconn.Listen(1<<12), &http.Server{Handler: app}
			w.mu.Lock()
			w.listeners["app:1"] = listener
			w.mu.Unlock()
			go server.Serve(listener)
			defer server.Close()
		} else {
			w.serve("app:1", app)
		}
		for i := range c.routers {
			edge, stop := o.startRouter(w, fmt.Sprint("router:", i+1))
			defer stop()
			o.edges = append(o.edges, edge)
		}
		o.traffic()
		close(app.ended)
	})
	return o
}

func oneIf(is bool) int {
	if is {
		return 1
	}
	return 0
}
