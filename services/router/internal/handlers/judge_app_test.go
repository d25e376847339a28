package handlers

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/skein-mesh/skein/internal/callstream"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
)

// incident is an application, its traffic and its trouble. All of it follows from a seed.
type incident struct {
	seed    uint64
	over    string // "http" or "grpc"
	routers int
	calls   int // handler_calls, which never exceeds a router's share of the pool

	pool      int           // workers or database connections, which pushes share with the application's pages
	cancels   bool          // it ends a request whose caller has left
	limit     time.Duration // after which it gives a request up; 0 for never
	failure   codes.Code    // of such a request: Unavailable if its worker is killed, and Internal if it fails late
	duplicate codes.Code    // is the immediate response while another call has the message; OK lets the call wait

	others   time.Duration // between the pushes of other users; 0 if there are none
	typing   time.Duration // between events that need nothing of the pool; 0 if there are none
	warm     bool          // the application has answered a message before its trouble, even if nobody else pushes
	trouble  string        // "slow", "locked", "stuck", "lost" or "stall", which holds up all requests
	lasts    time.Duration // the work of a slow message, or the time for which the other troubles last
	oneRoom  bool          // the messages that meet the trouble have the same topic
	messages int           // that meet the trouble, each in another channel
	oneUser  bool          // all these channels belong to one user
	spacing  time.Duration // between these
	plain    bool          // they are plain pushes; their users go on pushing
	left     bool          // they come from send instead, but count as plain because their pages have closed
}

func oneOf[T any](r *rand.Rand, all ...T) T { return all[r.IntN(len(all))] }

func newIncident(seed uint64) incident {
	r := rand.New(rand.NewPCG(seed, 1))
	c := incident{
		seed: seed, over: oneOf(r, "http", "http", "grpc"), routers: oneOf(r, 1, 1, 1, 2, 3),
		pool: oneOf(r, 1, 4, 8, 10, 20, 50, 1000), cancels: r.IntN(2) == 0,
		duplicate: oneOf(r, codes.OK, codes.OK, codes.OK, codes.DeadlineExceeded, codes.ResourceExhausted),
		others:    oneOf(r, 0, 3*second, second, second/4), trouble: oneOf(r, "slow", "locked", "locked", "stuck", "lost"),
		lasts: time.Duration(6+r.IntN(40)) * second, spacing: oneOf(r, 0, second/10, second/3, 2*second),
		plain: r.IntN(4) == 0,
	}
	c.messages = 1 + r.IntN(min(c.pool*3/2, 40))
	c.calls = max((c.pool+c.routers-1)/c.routers/oneOf(r, 1, 2), 1)
	switch r.IntN(5) {
	case 0:
		c.limit, c.failure = 30*second, codes.Unavailable
	case 1:
		c.limit, c.failure = time.Duration(6+r.IntN(10))*second, codes.Internal
	}
	c.typing, c.warm, c.oneRoom = oneOf(r, 0, 0, second, second/5), r.IntN(3) > 0, r.IntN(2) == 0
	if r.IntN(8) == 0 {
		c.trouble, c.lasts, c.plain = "stall", time.Duration(6+r.IntN(40))*second, r.IntN(4) > 0
	}
	c.left = c.plain && c.endsByItself() && r.IntN(3) == 0
	if r.IntN(4) == 0 && c.calls < 20 {
		c.messages = 3 * c.calls * c.routers
	}
	if r.IntN(5) == 0 {
		c.oneUser, c.oneRoom, c.plain = true, false, c.plain || r.IntN(2) == 0
	}
	return c
}

// endsByItself reports whether a message that meets the trouble needs only time.
func (c incident) endsByItself() bool {
	return c.trouble == "slow" || c.trouble == "stall"
}

func (c incident) String() string {
	return fmt.Sprintf("seed %d: %s, %d routers of %d calls, pool %d, cancels %t, limit %s, duplicates %s, "+
		"others every %s, typing every %s, warm %t, %d messages %s apart, one room %t, one user %t, "+
		"plain %t, left %t, %s for %s",
		c.seed, c.over, c.routers, c.calls, c.pool, c.cancels, c.limit, c.duplicate,
		c.others, c.typing, c.warm, c.messages, c.spacing, c.oneRoom, c.oneUser, c.plain, c.left, c.trouble, c.lasts)
}

const (
	troubleBegins = 5 * second
	quickWork     = 10 * time.Millisecond
	askedPause    = 20 * second // the Retry-After of a refused duplicate

	// While other messages are stuck, one more user sends a message that is merely slow.
	innocent       = 500
	innocentBegins = 100 * second
	innocentWork   = 5500 * time.Millisecond
)

// pooledApp is the application of an incident.
type pooledApp struct {
	handlerv1.UnimplementedChannelHandlerServer
	incident

	began time.Time
	taken chan struct{} // has an element for each busy place of the pool; requests wait for it in their order
	ended chan struct{} // ends the requests that are left

	mu       sync.Mutex // guards the fields below
	requests map[string][]*request
	working  map[string]int
	stored   map[string]time.Duration // when each message was first stored
	open     []*request               // those whose router still waits
	mostOpen int
}

// request is one call of a message. Its times count from the start of the application.
type request struct {
	arrived, closed time.Duration
	refused         bool
}

func (a *pooledApp) now() time.Duration { return time.Since(a.began) }

func (a *pooledApp) locked(f func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	f()
}

// sleep reports whether the whole time has passed.
func (a *pooledApp) sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
	case <-a.ended:
	}
	return false
}

// work takes a place of the pool for the time that a request needs once it has the place.
func (a *pooledApp) work(ctx context.Context, needs func() time.Duration) error {
	select {
	case a.taken <- struct{}{}:
		defer func() { <-a.taken }()
	case <-ctx.Done():
		return ctx.Err()
	case <-a.ended:
		return context.Canceled
	}
	d := needs()
	if a.limit > 0 && d > a.limit {
		if !a.sleep(ctx, a.limit) {
			return context.Canceled
		}
		return status.Error(a.failure, "the request took too long")
	}
	if !a.sleep(ctx, d) {
		return context.Canceled
	}
	return nil
}

func (a *pooledApp) needs(topic, message string) time.Duration {
	switch {
	case a.trouble == "stall" && a.now() >= troubleBegins:
		return max(troubleBegins+a.lasts-a.now(), quickWork)
	case topic == "room:innocent":
		return innocentWork
	case !strings.HasPrefix(topic, "room:trouble"), a.trouble == "lost":
		return quickWork
	case a.trouble == "slow" && strings.HasSuffix(message, `-0"}`):
		return a.lasts
	case a.trouble == "slow": // only the first message of a channel is slow
		return quickWork
	case a.trouble == "locked":
		return max(troubleBegins+a.lasts-a.now(), quickWork)
	}
	return never
}

func (a *pooledApp) Push(ctx context.Context, req *handlerv1.PushRequest) (*handlerv1.PushResponse, error) {
	if req.GetEvent() == "typing" {
		return &handlerv1.PushResponse{}, nil
	}
	message, r := req.GetPayload().GetJson(), &request{arrived: a.now()}
	context.AfterFunc(ctx, func() { a.locked(func() { r.closed = max(a.now(), 1) }) })
	go a.countOpen(r)
	a.locked(func() {
		a.requests[message] = append(a.requests[message], r)
		r.refused = a.working[message] > 0 && a.duplicate != codes.OK
		a.working[message]++
	})
	defer a.locked(func() { a.working[message]-- })
	switch {
	case r.refused && a.duplicate == codes.ResourceExhausted:
		return nil, callstream.WithRetry(status.New(a.duplicate, "busy"), askedPause)
	case r.refused:
		return nil, status.Error(a.duplicate, "the row is locked")
	case a.trouble == "lost" && r.arrived >= troubleBegins && r.arrived < troubleBegins+a.lasts:
		a.sleep(ctx, never)
		return nil, context.Canceled
	case !a.cancels:
		ctx = context.WithoutCancel(ctx)
	}
	if err := a.work(ctx, func() time.Duration { return a.needs(req.GetCaller().GetTopic(), message) }); err != nil {
		return nil, err
	}
	a.locked(func() { a.stored[message] = cmp.Or(a.stored[message], a.now()) })
	return broadcasts(message), nil
}

// countOpen adds a request a moment after its arrival, when the application has noticed those that were closed for it.
func (a *pooledApp) countOpen(r *request) {
	a.sleep(context.Background(), time.Microsecond)
	a.locked(func() {
		a.open = slices.DeleteFunc(append(a.open, r), func(r *request) bool { return r.closed > 0 })
		a.mostOpen = max(a.mostOpen, len(a.open))
	})
}

func (a *pooledApp) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var body struct {
		Event   string
		Payload json.RawMessage
		Caller  struct{ Topic string }
	}
	json.NewDecoder(r.Body).Decode(&body)
	r.Body.Close() // the server notices a closed connection only after the body
	req := pushOf(&handlerv1.Caller{Topic: body.Caller.Topic}, string(body.Payload))
	req.Event = body.Event
	resp, err := a.Push(r.Context(), req)
	if after := callstream.RetryAfter(err); after > 0 {
		w.Header().Set("Retry-After", fmt.Sprint(after.Seconds()))
	}
	if err != nil {
		statuses := map[codes.Code]int{codes.Internal: 500, codes.DeadlineExceeded: 504, codes.ResourceExhausted: 429}
		w.WriteHeader(cmp.Or(statuses[status.Code(err)], 502))
		return
	}
	encoded, _ := protojson.Marshal(resp)
	w.Write(encoded)
}

// pushOf returns a push. All have the same event, so that only their payload tells the messages apart.
func pushOf(who *handlerv1.Caller, message string) *handlerv1.PushRequest {
	payload := &payloadv1.Payload{Kind: &payloadv1.Payload_Json{Json: message}}
	return &handlerv1.PushRequest{Caller: who, Event: "m", Payload: payload}
}
