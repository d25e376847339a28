package steps

import (
	"slices"
	"strings"
)

// effects says what it means that a step fails.
var effects = [allSteps]string{ //nolint:gochecknoglobals // a constant table
	Connect:  "New clients get no connection.",
	Join:     "Clients connect, but receive nothing from the topics that they try to join.",
	Push:     "The messages of clients are not accepted.",
	Publish:  "The messages of the backend reach no client.",
	Delivery: "Messages are published, but their subscribers do not receive them.",
}

// blame classifies a reason by who can cause it. Only the class server proves a fault.
type blame int

const (
	anybody blame = iota // a crawler, a probe or a foreign page can cause the failure
	usual                // the users of a correct application cause it too
	server               // a fault of Skein, its settings or the backend
)

// remedy is the advice for some reasons of failures.
type remedy struct {
	step    Step   // allSteps for any
	reasons string // their beginnings, separated by "|"
	blame   blame
	text    string
}

// LostQuery is the likely cause of a request without the parameter vsn, which Phoenix libraries send.
const LostQuery = "a proxy or CDN may have removed the query string"

// LoginWithoutTopics is the reason for a join that needs a token, by a client that has only claims of the connect
// handler, which name no topics.
const LoginWithoutTopics = "token required, or the claim topics from the connect handler"

const correctRequest = "Correct the request. Over HTTP, it is POST /v1/publish with JSON such as " +
	`{"topic": "room:1", "event": "message", "payload": {}}.`

// remedies is searched from the top.
var remedies = []remedy{ //nolint:gochecknoglobals // a constant table
	{Join, LoginWithoutTopics, usual, `Let the connect handler list the topics of the user, as in {"claims": {"topics": ["room:1"]}}. ` +
		`The pattern "*" allows all topics. Otherwise the client needs a token.`},
	{allSteps, "token_missing|token required", usual, "Let the client send its token in the parameter that token_param names. " +
		"A proxy or CDN must forward the query string, and the header Sec-WebSocket-Protocol, which carries authToken. " +
		"With connect: open, an invalid token of a socket counts as none."},
	{allSteps, "token_invalid|token invalid", anybody, "Sign tokens with a key of token_secrets or token_keys, and with the audience and the issuer that Skein expects."},
	{allSteps, "token_expired|token expired|authorization expired", usual, "Give clients a new token before the old one expires. The claim exp is in seconds since 1970; also check the clocks."},
	{allSteps, "user_unexpected|another user|login required", usual,
		"Give the client its user exactly as the connect handler or the token names it. If tokens do not use the claim sub, set token_user_claim."},
	{allSteps, "token_unavailable", server, "Check that Skein can load the keys for tokens. Its log has the error."},
	{allSteps, "not allowed by token|private channel", usual, "Add the topic to the claim topics, and for pushes to the claim push."},
	{allSteps, "handler_overloaded|overloaded|the client has stopped", anybody, "Check why the handler is slow, or give it more workers."},
	{allSteps, "too large for the handler", anybody,
		"Send less, or raise the limit for requests in the application or its proxy. gRPC servers accept 4 MiB by default."},
	{allSteps, "timeout", server, "Begin with the other findings. If the handler is slow, " +
		"raise timeout in the namespace above its usual time, or move its work to a job."},
	{allSteps, "handler_unavailable|unavailable|join crashed|handler crashed", server,
		"Begin with the other findings. Check the URL of the handler, that the application has its routes and the same handler_secret, and the log of the application."},

	{Connect, "origin_refused", anybody, "Add the origin of your page to check_origin, with its scheme and port. With check_origin: own, the proxy must pass the header Host."},
	{Connect, "handler_refused", usual, "If these users are logged in, check that the browser sends the session cookie to this host, that connect_cookies has its name, " +
		"and that the application has the same handler_secret. " +
		"A proxy or CDN must forward cookies, the query string and the header Sec-WebSocket-Protocol."},
	{Connect, "sse_request", anybody, "Correct what the cause names. A proxy or CDN must forward the query string."},
	{Connect, "malformed", anybody, "Let the proxy pass WebSockets. nginx needs proxy_http_version 1.1, and proxy_set_header for Upgrade and Connection."},
	{Connect, "path", anybody, `Give the client the path of the mount, as in new Socket("/socket"); it adds /websocket itself. The proxy must not change the path.`},
	{Connect, "wrong_port", anybody, "Send clients to the address in the option listen."},
	{Connect, "user_limit|address", usual, "Let each page open only one socket, or raise this limit. Behind a proxy, all clients may seem to have one address."},
	{Connect, "", anybody, "Correct the client, the proxy or the option that the cause names. docs/troubleshooting.md#clients-cannot-connect explains each reason."},

	{Join, "closed_internal", anybody, "Let vsn in the URL of the client match its serializer. " +
		"A proxy or CDN must forward the query string; see docs/load-balancers.md#settings."},
	{Join, "unmatched topic", anybody, `Correct the topic in the client, or add a namespace for it. A namespace for many topics ends with a star, as in "room:*".`},
	{Join, "not allowed for this user", usual, "The namespace binds the topic to a claim. Let the token or the connect reply have this claim, with the value that is in the topic. " +
		"If tokens name the user in another claim than sub, set token_user_claim."},
	{Join, "too many channels", anybody, "Let the client leave the topics that it no longer needs, or raise max_joins."},
	{Join, "refused by the handler", usual, "Check the join route of the application: the user and the topic that it receives, and its handler_secret."},

	{Push, "push not allowed", anybody, "Set push to relay or handler in the namespace of the topic. If the client has the claim push, that must include the topic."},
	{Push, "event not allowed", anybody, "Correct the event in the client, or add it to client_events in the namespace."},
	{Push, "refused by the handler", usual, "Check the push route of the application, and the event and the payload that it expects."},
	{Push, "unmatched topic|stale join_ref", usual, "Let the client join the topic first, and send the join_ref of that join with each push."},
	{Push, "payload must be", anybody, `Wrap the value in an object, as in channel.push("message", {text}).`},
	{Push, "closed_too_big", anybody, "Send smaller messages, or raise the limit that the cause names."},

	{Publish, "no_receiver", server, "Publish to the exact topic that clients join, or add a namespace for it."},
	{Publish, "wrong_port", anybody, "Let the backend call the address in the option http, which usually has port 5002."},
	{Publish, "Unauthenticated", anybody, "Let the backend send the header Authorization: Bearer KEY. It needs the key itself, and api_keys needs its sha256."},
	{Publish, "PermissionDenied", anybody, "Publish from a backend, with an API key that has the scope publish and allows the topic."},
	{Publish, "InvalidArgument", server, correctRequest},
	{Publish, "NotFound|Unimplemented", anybody, correctRequest},
	{Publish, "", server, "Correct what the cause names, and let the backend log the responses to its publishes."},

	{Delivery, "binary_unfit", anybody, "Publish JSON, or let clients connect with a WebSocket and vsn=2.0.0."},
}

func remedyFor(step Step, reason string) remedy {
	matches := func(beginning string) bool { return strings.HasPrefix(reason, beginning) }
	for _, r := range remedies {
		forStep := r.step == step || r.step == allSteps
		if forStep && slices.ContainsFunc(strings.Split(r.reasons, "|"), matches) {
			return r
		}
	}
	return remedy{text: "Correct the client or the namespace of its topic. docs/reference/client-messages.md explains each reason."}
}
