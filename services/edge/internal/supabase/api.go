// Package supabase serves the HTTP requests of Supabase clients. They send a broadcast over
// HTTP while their channel is not joined.
//
// The package has no rules of its own. It admits a request like a socket, and passes each
// broadcast to a session as a join, a push and a leave. So a request has exactly the rights
// of a push.
package supabase

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/queue"
	"github.com/skein-mesh/skein/services/edge/internal/admit"
	"github.com/skein-mesh/skein/services/edge/internal/backoff"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
	"github.com/skein-mesh/skein/services/edge/internal/session"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
)

// Mount is the path that supabase-js appends to the URL of a project.
const Mount = "/realtime/v1"

// timeout limits a request. supabase-js waits as long.
const timeout = 10 * time.Second

// Broadcasts serves the broadcasts of one mount.
type Broadcasts struct {
	Mount    string
	MaxBytes int // of a body
	NextID   func() uint64
	Admit    func(context.Context, *transport.Request) (protocol.Hello, backoff.Refusal)
	Sessions *session.Shared // without Occupants, because the sender is not online

	Disconnects *admit.Disconnects // a request has no session before and between its broadcasts
	Budget      *backoff.Budget    // for the bodies
	Routed      func() bool        // reports whether the edge reaches a router
}

// Path returns the path of broadcasts that clients derive from the path of a mount.
func Path(mount string) string { return strings.TrimSuffix(mount, "/socket") + "/api/broadcast" }

// Handle adds the routes to mux.
func (b *Broadcasts) Handle(mux *http.ServeMux) {
	for _, rest := range []string{"", "/{$}", "/{topic}/events/{event}"} {
		mux.Handle(Path(b.Mount)+rest, endpoint(b.serve))
	}
}

// RefuseOtherServices adds routes that explain why the other calls of a client fail.
func RefuseOtherServices(mux *http.ServeMux) {
	for path, name := range map[string]string{"rest": "Database", "graphql": "GraphQL", "auth": "Auth", "storage": "Storage", "functions": "Functions"} {
		mux.Handle("/"+path+"/v1/", Refuse("Supabase "+name+" is not supported; Skein serves only Realtime"))
	}
}

// Refuse returns a handler that responds with status 404 and an error that clients show.
func Refuse(reason string) http.Handler {
	return endpoint(func(*http.Request) *failure { return fail(http.StatusNotFound, "%s", reason) })
}

// failure is the response to a request that was not executed completely.
type failure struct {
	status     int
	retryAfter time.Duration // 0 if it is not known

	Message   string `json:"message"`
	Published int    `json:"published,omitempty"` // broadcasts of the batch before the one that failed
}

func fail(status int, format string, args ...any) *failure {
	return &failure{status: status, Message: fmt.Sprintf(format, args...)}
}

// endpoint adds CORS and the format of responses to a function.
type endpoint func(*http.Request) *failure

// ServeHTTP implements [http.Handler]. Every page may send a request, because Admit checks
// its origin.
func (serve endpoint) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Access-Control-Allow-Origin", "*")
	if r.Method == http.MethodOptions {
		h.Set("Access-Control-Allow-Methods", r.Header.Get("Access-Control-Request-Method"))
		h.Set("Access-Control-Allow-Headers", strings.Join(r.Header.Values("Access-Control-Request-Headers"), ", "))
		h.Set("Access-Control-Max-Age", "3600")
		w.WriteHeader(http.StatusNoContent)
		return
	}

	failed := serve(r)
	if failed == nil {
		w.WriteHeader(http.StatusAccepted)
		return
	}

	h.Set("Content-Type", "application/json")
	if failed.retryAfter > 0 || failed.status == http.StatusTooManyRequests {
		h.Set("Retry-After", backoff.Seconds(failed.retryAfter))
		h.Set("Access-Control-Expose-Headers", "Retry-After")
	}
	w.WriteHeader(failed.status)
	_ = json.NewEncoder(w).Encode(failed) //nolint:errchkjson // fails only if the client has disconnected
}

func (b *Broadcasts) serve(r *http.Request) *failure {
	if r.Method != http.MethodPost {
		return fail(http.StatusMethodNotAllowed, "use POST")
	}
	hello, err := transport.FromHTTP(r)
	if err != nil {
		return fail(http.StatusBadRequest, "%v", err)
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), timeout)
	defer cancel()
	token := cmp.Or(hello.Bearer(), hello.AllHeaders.Get("Apikey"))
	mark := b.Disconnects.Mark()
	client, failed := b.admit(ctx, hello)
	if failed != nil {
		return failed
	}

	body := &countedBody{ReadCloser: r.Body, claim: backoff.Claim{Of: b.Budget}}
	defer body.claim.Release()
	r.Body = body
	messages, failed := read(r, b.MaxBytes, b.Sessions.CurrentNamespaces()) // A failure has no messages.

	disconnected := func() (string, bool) { return b.Disconnects.Since(mark, client, hello.Connection) }
	for i, m := range messages {
		requests := m.messages(strconv.Itoa(i+1), token)
		if err := b.Sessions.Request(ctx, hello.Connection, client, disconnected, requests...); err != nil {
			return &failure{status: b.statusOf(err), retryAfter: queue.RetryAfter(err), Message: protocol.Reason(err), Published: i}
		}
	}
	return failed
}

func (b *Broadcasts) statusOf(err error) int {
	switch {
	case errors.Is(err, channel.ErrUnavailable) && b.Routed(): // load balancers would repeat 503 at the same handler
		return http.StatusBadGateway
	case errors.Is(err, channel.ErrUnavailable), errors.Is(err, grant.ErrUnavailable):
		return http.StatusServiceUnavailable
	case errors.Is(err, channel.ErrOverloaded):
		return http.StatusTooManyRequests
	case errors.Is(err, channel.ErrTimeout):
		return http.StatusGatewayTimeout
	case errors.Is(err, channel.ErrCrashed):
		return http.StatusBadGateway
	}
	return http.StatusForbidden
}

func (b *Broadcasts) admit(ctx context.Context, r *transport.Request) (protocol.Hello, *failure) {
	r.Connection = b.NextID()
	r.Transport = transport.HTTPRequest
	r.Version = phx.V2
	r.URL.Path, r.URL.RawPath = b.Mount, "" // handlers receive the path as the mount
	client, refusal := b.Admit(ctx, r)
	if refusal.Status == 0 && client.Rejected == "" {
		return client, nil
	}

	wait.Sleep(ctx, refusal.After)
	status := cmp.Or(refusal.Status, http.StatusForbidden)
	reason := cmp.Or(refusal.Body, client.Rejected, http.StatusText(status)+"; the log of the edge has the reason")
	return client, &failure{status: status, retryAfter: refusal.RetryAfter, Message: reason}
}
