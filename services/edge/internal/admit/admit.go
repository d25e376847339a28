// Package admit decides which clients may connect, for all transports. It checks the
// origin of the web page and the token, and calls the connect handler. Phoenix does the
// same with check_origin and connect/3.
//
// Each mount has an [Authorizer]. All mounts of an edge share the [Refusals], which delay
// responses to clients that are rejected repeatedly.
package admit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/pkg/queue"
	"github.com/skein-mesh/skein/services/edge/internal/backoff"
	"github.com/skein-mesh/skein/services/edge/internal/live"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
	"github.com/skein-mesh/skein/services/edge/internal/rights"
	"github.com/skein-mesh/skein/services/edge/internal/session"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
)

// Backend is the handler that decides about connections. Both calls end with ctx at the
// latest. They return an error if the handler does not respond.
type Backend interface {
	// Connect decides about a connection. claims are those of a valid token. They are nil
	// if the client sent no token, or one that only the backend can check.
	Connect(ctx context.Context, r *transport.Request, claims []byte) (protocol.ConnectResponse, error)
	// CheckOrigin decides about the origin of a web page.
	CheckOrigin(ctx context.Context, r *transport.Request) (bool, error)
}

// Deps are the dependencies of an authorizer.
type Deps struct {
	Mount    string         // path of the mount, for logs and metrics
	Tokens   session.Tokens // nil if Skein checks no tokens
	Backend  Backend        // required if [Config.CallsHandler] returns true
	Refusals *Refusals
	Rejected *steps.Recent   // counts and logs rejected clients; may be nil
	Endings  session.Endings // receives the rejections of known users; may be nil
	Log      *slog.Logger
	Meter    metric.Meter
	Supabase *Supabase // nil unless the mount is for Supabase clients
}

// Authorizer decides about the clients of one mount. All methods may be called
// concurrently.
type Authorizer struct {
	// Static after construction.
	deps  Deps
	rules live.Value[Rules]

	counts counts
}

// New returns an authorizer, or an error if c is invalid.
func New(c Config, d Deps) (*Authorizer, error) {
	g := &Authorizer{deps: d}
	rules, err := g.NewRules(c, d.Supabase)
	if err != nil {
		return nil, err
	}
	g.rules = live.Fixed(*rules)
	return g, g.counts.observe(d.Mount, d.Meter)
}

// Admit decides about a request. It returns the client without [protocol.Hello.Deflate],
// or a refusal. It waits for keys and handlers until ctx ends.
func (g *Authorizer) Admit(ctx context.Context, r *transport.Request) (protocol.Hello, backoff.Refusal) {
	return judge{g, g.rules()}.admit(ctx, r)
}

// judge decides about one request, with the rules that applied when the request began.
type judge struct {
	*Authorizer
	*Rules
}

func (g judge) admit(ctx context.Context, r *transport.Request) (protocol.Hello, backoff.Refusal) {
	identifies := r.Params.Has(rights.IdentifyParam) // The client wants to learn its user, or why it is rejected.
	expected := takeExpectation(r.Params)
	client, v := g.decide(ctx, r)
	client.Expected = expected
	if v.outcome == admitted {
		v = g.checkUser(client)
	}
	g.counts.add(v.outcome)

	switch {
	case v.outcome == admitted:
		client.Admission = g.admission(r, identifies)
		g.deps.Refusals.admitted(r.Remote.Addr())
		if g.deps.Log.Enabled(ctx, slog.LevelDebug) {
			g.deps.Log.DebugContext(ctx, "socket admitted",
				"request", g.logged(r), "user", fmt.Sprintf("%.100q", client.SocketUser()))
		}
		return client, backoff.Refusal{}
	case ctx.Err() == nil && v.refusal.RetryAfter == 0: // a busy handler is not the fault of this address
		v.refusal.After = g.deps.Refusals.refused(r.Remote.Addr(), time.Now())
		if v.refusal.After > 0 {
			g.counts.slowed.Add(1)
		}
	}

	g.logRefusal(ctx, r, v)
	g.countRefusal(r, v)
	g.recordRefusal(client, v)

	if identifies && v.outcome.isDecision() {
		return protocol.Hello{}, backoff.Explained(v.refusal)
	}
	// A one-way transport has no socket on which to explain a rejection, so the response carries the reason.
	if transport.TraitsOf(r.Transport).OneWay {
		if v.outcome == originRefused {
			v.refusal.Body = transport.ReasonOrigin
		}
		return protocol.Hello{}, v.refusal
	}
	// With ExplainRejections, the client gets a socket that only tells it the reason. After repeated rejections, it
	// gets only the status, which costs least.
	if g.config.ExplainRejections && v.outcome.isDecision() && v.refusal.After == 0 {
		return protocol.Hello{Version: r.Version, Rejected: cmp.Or(v.refusal.Body, "rejected")}, backoff.Refusal{}
	}
	return protocol.Hello{}, v.refusal
}

// decision is the decision about a request.
type decision struct {
	outcome outcome
	refusal backoff.Refusal
	detail  error // for logs; nil if the outcome is sufficient
}

func forbid(o outcome, detail error) decision { return decision{o, transport.Forbidden, detail} }

// because adds a reason for the client.
func (v decision) because(reason error) decision {
	v.refusal.Body = reason.Error()
	return v
}

func unavailable(o outcome, detail error) decision {
	return decision{o, backoff.Refusal{Status: http.StatusServiceUnavailable}, detail}
}

// unanswered returns the decision after a call of the handler has failed. Load balancers retry a request with
// status 503 at other edges, which would call the same handler. So only a fault of this edge results in 503.
func unanswered(ctx context.Context, err error) decision {
	wait := cmp.Or(queue.RetryAfter(err), backoff.Soon())
	switch {
	case errors.Is(err, channel.ErrOverloaded):
		return decision{handlerOverloaded, backoff.Refusal{
			Status: http.StatusTooManyRequests, Body: channel.ErrOverloaded.Error(), RetryAfter: wait,
		}, nil}
	case errors.Is(err, backoff.ErrHandler) && !errors.Is(ctx.Err(), context.Canceled): // a stop of the edge cancels
		return decision{handlerUnavailable, backoff.Refusal{
			Status: http.StatusBadGateway, Body: channel.ErrUnavailable.Error(), RetryAfter: wait,
		}, err}
	}
	return unavailable(handlerUnavailable, err)
}

func (g judge) decide(ctx context.Context, r *transport.Request) (protocol.Hello, decision) {
	client := protocol.Hello{Version: r.Version}
	if v := g.checkOrigin(ctx, r); v.outcome != admitted {
		return client, v
	}

	sent, err := g.credentials(r)
	if err != nil {
		return client, forbid(keyInvalid, fmt.Errorf("%w; see supabase-keys", err)).because(err)
	}
	granted, err := g.verify(ctx, sent.token)
	if sent.bearer {
		r, err = g.withBearer(r, sent.token, err)
	}
	if err != nil && !g.mayOmit(err, sent) {
		if errors.Is(err, grant.ErrExpired) {
			g.deps.Rejected.RejectedExpired(sent.token, grant.UserOf(err))
		}
		return client, withoutToken(err)
	}
	if err != nil && !errors.Is(err, grant.ErrMissing) {
		g.counts.ignored.Add(1)
	}

	client.Grant = granted
	if g.config.Connect == ConnectHandler {
		return g.connect(ctx, r, client)
	}
	if errors.Is(err, grant.ErrUnchecked) {
		client.Unchecked = sent.token
	}
	return client, decision{outcome: admitted}
}

// takeExpectation removes the parameters, so that no handler mistakes them for a login.
func takeExpectation(params url.Values) *rights.Expectation {
	if !params.Has(rights.UserParam) && !params.Has(rights.IdentifyParam) {
		return nil
	}
	// The copy releases the memory of the URL.
	e := &rights.Expectation{User: strings.Clone(params.Get(rights.UserParam)), Stated: params.Has(rights.UserParam)}
	params.Del(rights.UserParam)
	params.Del(rights.IdentifyParam)
	return e
}

// checkUser rejects a client that expects another user. Unless a connect handler has decided, a
// socket without a user connects, because its joins can still name one.
func (g judge) checkUser(client protocol.Hello) decision {
	user := client.SocketUser()
	err := client.Expected.Check(user)
	joinsMayName := user == "" && g.config.Connect != ConnectHandler
	if err == nil || joinsMayName {
		return decision{outcome: admitted}
	}

	detail := fmt.Errorf("the client expects the user %.100q, but its login names %.100q", client.Expected.User, user)
	return forbid(userUnexpected, detail).because(err)
}

// mayOmit reports whether a client can connect although the check of its token has failed with err.
// A handler cannot distinguish a client with an expired token from one without a token, because it
// receives no claims from either. So the handler decides only about clients without a token, and about
// tokens that Skein does not check.
func (g judge) mayOmit(err error, sent credentials) bool {
	switch g.config.Connect {
	case ConnectToken:
		return sent.listedKey // Supabase clients send their token with each join
	case ConnectHandler:
		return errors.Is(err, grant.ErrMissing) || errors.Is(err, grant.ErrUnchecked)
	case ConnectOpen:
	}
	return true
}

func (g judge) checkOrigin(ctx context.Context, r *transport.Request) decision {
	allowed := !r.HasOrigin
	switch {
	case allowed:
	case g.origins.byHandler:
		var err error
		allowed, err = g.deps.Backend.CheckOrigin(ctx, r)
		if err != nil {
			return unanswered(ctx, err)
		}
	default:
		allowed = g.origins.allow(r.Origin, r.URL)
	}

	if !allowed {
		return forbid(originRefused, fmt.Errorf("origin %.200q is not allowed; add it to check-origin. Allowed: %s",
			r.Origin, g.origins.expected(r)))
	}
	return decision{outcome: admitted}
}

// verify waits for the check of a token.
func (g judge) verify(ctx context.Context, text string) (*grant.Grant, error) {
	switch {
	case text == "":
		return nil, grant.ErrMissing
	case g.deps.Tokens == nil:
		return nil, grant.ErrUnchecked
	}

	type result struct {
		grant *grant.Grant
		err   error
	}
	results := make(chan result, 1)
	g.deps.Tokens.Verify(text, func(granted *grant.Grant, err error) { results <- result{granted, err} })
	select {
	case a := <-results:
		return a.grant, a.err
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %w", grant.ErrUnavailable, context.Cause(ctx))
	}
}

func withoutToken(err error) decision {
	switch {
	case errors.Is(err, grant.ErrMissing):
		return forbid(tokenMissing, nil).because(grant.ErrMissing)
	case errors.Is(err, grant.ErrExpired):
		return forbid(tokenExpired, err).because(grant.ErrExpired)
	case errors.Is(err, grant.ErrInvalid):
		return forbid(tokenInvalid, err).because(grant.ErrInvalid)
	}
	return unavailable(tokenUnavailable, err)
}

// connect calls the connect handler.
func (g judge) connect(ctx context.Context, r *transport.Request, client protocol.Hello) (protocol.Hello, decision) {
	var claims []byte
	if client.Grant != nil {
		claims = client.Grant.Claims
	}

	a, err := g.deps.Backend.Connect(ctx, g.config.forwarded(r), claims)
	switch {
	case err != nil:
		return client, unanswered(ctx, err)
	case a.Refused:
		status := a.Status
		if status < http.StatusBadRequest || status > 599 {
			status = http.StatusForbidden
		}
		return client, decision{
			handlerRefused, backoff.Refusal{Status: status, Body: a.Reason}, fmt.Errorf("reason %.200q", a.Reason),
		}
	}

	client.Login, err = rights.NewLogin(a.User, a.Claims)
	if err != nil {
		return client, unanswered(ctx, fmt.Errorf("%w: %w", backoff.ErrHandler, err))
	}
	client.User, client.Assigns = cmp.Or(a.User, client.Login.User()), a.Assigns
	if ends := client.Login.Ends(); !ends.IsZero() && !time.Now().Before(ends) {
		detail := fmt.Errorf(
			"the connect handler returned claims that expired at %s; exp is a time in seconds since 1970",
			ends.UTC().Format(time.RFC3339))
		return client, forbid(handlerRefused, detail).because(rights.ErrDecisionExpired)
	}
	return client, decision{outcome: admitted}
}
