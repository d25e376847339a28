package apikey

import (
	"context"
	"strings"
	"time"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"

	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/internal/telemetry"
)

// Rule is what a call requires.
type Rule struct {
	Scope Scope
	// Topics returns the topics that a request names, or nil if the call names none. See
	// [Prefix].
	Topics func(request any) []string
}

// Rules maps full method names ("/package.Service/Method") and full service names
// ("package.Service") to rules. The rule of a method takes precedence. A call without a
// rule requires [Admin], so that a new call is protected until it has a rule.
type Rules map[string]Rule

// common has the rules of services that every server has.
var common = Rules{ //nolint:gochecknoglobals // a constant table
	"grpc.health.v1.Health":                    {Scope: Anyone},
	"/grpc.health.v1.Health/Watch":             {Scope: AnyKey}, // its stream stays open
	"grpc.reflection.v1.ServerReflection":      {Scope: AnyKey},
	"grpc.reflection.v1alpha.ServerReflection": {Scope: AnyKey},
}

// of returns the rule of a method, and whether there is one.
func (r Rules) of(method string) (Rule, bool) {
	service, _, _ := strings.Cut(strings.TrimPrefix(method, "/"), "/")
	for _, rules := range [...]Rules{r, common} {
		if rule, ok := rules[method]; ok {
			return rule, true
		}
		if rule, ok := rules[service]; ok {
			return rule, true
		}
	}
	return Rule{Scope: Admin}, false
}

// Has reports whether there is a rule for a method.
func (r Rules) Has(method string) bool {
	_, ok := r.of(method)
	return ok
}

// Gate checks every call of a server. Its methods may be called concurrently.
type Gate struct {
	rules    Rules
	keys     *Current
	tls      bool
	fleet    Fleet
	refusals *steps.RefusalLog
}

// Gate returns the gate of a server, which uses the keys that c has at the time of each call.
// Without TLS, no caller has a certificate. Then fleet decides about the calls between services,
// and all other calls are open unless there are keys.
func (c *Current) Gate(rules Rules, tls bool, fleet Fleet, refusals *steps.RefusalLog) *Gate {
	return &Gate{rules: rules, keys: c, tls: tls, fleet: fleet, refusals: refusals}
}

// unknownTime is how long callers without a certificate or a known key have for a
// call.
const unknownTime = 2 * time.Second

// Tap is a [tap.ServerInHandle]. It bounds the time and the size of unknown calls, because
// gRPC reads the whole request of a unary call before [Gate.Unary] can reject it: a
// caller that sends slowly could hold many large requests in memory. Tap rejects
// nothing, because gRPC would keep the timer of such a call until its deadline.
func (g *Gate) Tap(ctx context.Context, call *tap.Info) (context.Context, error) {
	rule, _ := g.rules.of(call.FullMethodName)
	if _, certified := certificate(ctx); certified || g.open(ctx, rule) {
		return ctx, nil
	}
	if key, ok := bearer(ctx); ok && g.keys.Keys().Has(key) {
		return ctx, nil
	}

	ctx, cancel := context.WithTimeout(grpccall.FromStranger(ctx), unknownTime)
	context.AfterFunc(ctx, cancel) // ctx ends with the call
	return ctx, nil
}

// open reports whether a caller needs neither a certificate nor an API key for a call.
func (g *Gate) open(ctx context.Context, rule Rule) bool {
	if g.tls {
		return false
	}

	apiIsOpen := g.keys.Keys().Len() == 0
	if rule.Scope == Mesh {
		return g.fleet.admits(ctx, apiIsOpen)
	}
	return apiIsOpen
}

// Unary is a [grpc.UnaryServerInterceptor].
func (g *Gate) Unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	pass, err := g.admit(ctx, info.FullMethod)
	if err == nil {
		err = pass.check(ctx, req)
	}
	if err != nil {
		return nil, err
	}
	return handler(context.WithValue(ctx, callerKey{}, caller{pass.caller, pass.key.Scopes}), req)
}

type callerKey struct{}

// caller is what the handler of a call can learn about its credentials.
type caller struct {
	name   string
	scopes []string
}

// Caller returns the name of the key or certificate of the current caller, for logs. It
// is empty if the call required neither.
func Caller(ctx context.Context) string {
	c, _ := ctx.Value(callerKey{}).(caller)
	return c.name
}

// CallerScopes returns the scopes of the key of the current caller; nil if the call required no key.
func CallerScopes(ctx context.Context) []string {
	c, _ := ctx.Value(callerKey{}).(caller)
	return c.scopes
}

// pass is the permission to make one call.
type pass struct {
	gate   *Gate
	method string
	rule   Rule
	key    Key // zero if the caller may use all topics
	caller string
}

// admit checks a call before its first request is read.
func (g *Gate) admit(ctx context.Context, method string) (pass, error) {
	rule, _ := g.rules.of(method)
	p := pass{gate: g, method: method, rule: rule}
	name, certified := certificate(ctx)
	switch {
	case certified:
		p.caller = "certificate " + name
		return p, nil
	case rule.Scope == Anyone:
		return p, nil
	case g.open(ctx, rule):
		return p, nil
	case rule.Scope == Mesh:
		text := "this call is for services of the fleet: " + g.fleet.lack(ctx)
		return p, g.refuse(ctx, steps.RefusedNotMesh, p, codes.Unauthenticated, text)
	}

	sent, ok := bearer(ctx)
	if !ok {
		return p, g.refuse(ctx, steps.RefusedNoKey, p, codes.Unauthenticated, "an API key is needed: send metadata authorization: Bearer KEY")
	}
	key, known := g.keys.Keys().Find(sent)
	if !known {
		return p, g.refuse(ctx, steps.RefusedUnknownKey, p, codes.Unauthenticated, "the API key is not known here")
	}

	p.key, p.caller = key, "key "+key.Name
	if span := trace.SpanFromContext(ctx); span.IsRecording() {
		telemetry.SetText(span, telemetry.APIKey, key.Name)
	}

	if !key.may(rule.Scope) {
		return p, g.refuse(ctx, steps.RefusedScope, p, codes.PermissionDenied, "API key "+key.Name+" does not have the scope "+string(rule.Scope))
	}
	return p, nil
}

// check checks the topics of one request.
func (p pass) check(ctx context.Context, request any) error {
	if len(p.key.Topics) == 0 || p.rule.Scope == AnyKey {
		return nil
	}

	if divisible, ok := request.(grpccall.Divisible); ok {
		forbidden := divisible.KeepTopics(p.key.covers)
		if forbidden > 0 { // the request reports these messages to its caller
			_ = p.gate.refuse(ctx, steps.RefusedTopic, p, codes.PermissionDenied, "API key "+p.key.Name+" does not allow all topics of this call")
		}
		return nil
	}

	var topics []string
	if p.rule.Topics != nil {
		topics = p.rule.Topics(request)
	}
	if len(topics) == 0 {
		return p.gate.refuse(ctx, steps.RefusedTopic, p, codes.PermissionDenied, "API key "+p.key.Name+" is limited to some topics, but this call names none")
	}

	for _, topic := range topics {
		if !p.key.covers(topic) {
			return p.gate.refuse(ctx, steps.RefusedTopic, p, codes.PermissionDenied, "API key "+p.key.Name+" does not allow all topics of this call")
		}
	}
	return nil
}

func (g *Gate) refuse(ctx context.Context, reason steps.Refusal, p pass, code codes.Code, text string) error {
	g.refusals.Add(ctx, reason, address(ctx), "call refused", "method", p.method, "caller", p.caller, "error", text)
	return status.Error(code, text)
}

// certificate returns the name in the verified certificate of the caller. A service of the same
// process is trusted like one with a certificate.
func certificate(ctx context.Context) (name string, ok bool) {
	if grpccall.FromOwn(ctx) {
		return "of this process", true
	}

	from, ok := peer.FromContext(ctx)
	if !ok {
		return "", false
	}
	info, ok := from.AuthInfo.(credentials.TLSInfo)
	if !ok || len(info.State.VerifiedChains) == 0 {
		return "", false
	}
	return info.State.VerifiedChains[0][0].Subject.CommonName, true
}

func address(ctx context.Context) string {
	if from, ok := peer.FromContext(ctx); ok && from.Addr != nil {
		return from.Addr.String()
	}
	return "unknown"
}

const header = "authorization"

// bearer returns the key that the caller sent.
func bearer(ctx context.Context) (string, bool) {
	for _, value := range metadata.ValueFromIncomingContext(ctx, header) {
		if key, ok := Bearer(value); ok {
			return key, true
		}
	}
	return "", false
}

// Bearer returns the key in the value of an Authorization header.
func Bearer(value string) (key string, ok bool) {
	scheme, key, ok := strings.Cut(value, " ")
	if !ok || !strings.EqualFold(scheme, "bearer") {
		return "", false
	}
	return strings.TrimSpace(key), true
}
