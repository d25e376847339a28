// Package namespace contains the rules for topics with a common prefix: who may join
// them, what happens to pushes, which backend decides, and which users are listed as
// online.
//
// # Conclusions
//
// Edges, routers and doctor must draw the same conclusions from these rules: what Skein keeps of a broadcast
// ([Retain]), what a changed rule affects ([EffectsOf]), and what a process allows if it lacks a rule ([Rules]).
package namespace

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/pkg/channel"
)

// Join is the rule for joining a topic.
type Join string

// The rules for joining.
const (
	JoinOpen    Join = "open"    // every client
	JoinToken   Join = "token"   // clients with a token that allows the topic
	JoinHandler Join = "handler" // clients that the handler accepts
)

// Push is the rule for events that clients push.
type Push string

// The rules for pushes.
const (
	PushRelay       Push = "relay"        // broadcast to all subscribers, including the sender, then reply ok
	PushRelayOthers Push = "relay_others" // the same without the sender
	PushDeny        Push = "deny"         // reply with an error
	PushHandler     Push = "handler"      // the handler decides
)

// Dialect is a protocol on top of Phoenix Channels.
type Dialect string

// The dialects.
const (
	DialectPhoenix  Dialect = ""         // none
	DialectSupabase Dialect = "supabase" // broadcast and presence of Supabase's realtime-js
)

// Namespace contains the rules for one kind of topics. Each option has a row in change_options.go.
type Namespace struct {
	Topics   string        `conf:"topics" each:"true" usage:"topics of this namespace: an exact name, a prefix such as room:*, * for all, or a list of these. With a claim in braces, such as user:{sub}, a client can join only the topics with its own value"`
	Join     Join          `conf:"join" implied:"open" usage:"rule for joins: open accepts every client, token requires a token that allows the topic, handler calls the backend. It is required, except for topics with a claim, where it is open if omitted"`
	Push     Push          `conf:"push" implied:"relay" usage:"rule for pushes: relay broadcasts them, relay_others does the same without the sender, deny rejects them, handler calls the backend. It is required"`
	Handler  string        `conf:"handler" usage:"URL or gRPC target of the backend that decides, such as https://app.example/skein or dns:///chat:50051"`
	Timeout  time.Duration `conf:"timeout" usage:"timeout for calls of the handler"`
	Dialect  Dialect       `conf:"dialect" usage:"supabase for clients of Supabase's realtime-js; empty for Phoenix clients"`
	Presence Presence      `conf:"presence"`
	History  History       `conf:"history"`
	Replay   int           `conf:"replay" usage:"number of messages from the history that every join receives, also from clients that do not resume; 1 sends the latest value"`

	HandlerCalls int `conf:"handler-calls" usage:"maximum number of open calls of each router to the handler of this namespace, including the calls that other namespaces and options make to the same address; if omitted, the option handler_calls of the routers applies"`

	ClientEvents []string `conf:"client-events" usage:"events that clients may push: names, or prefixes such as cursor:*; all events if omitted"`
	Sender       string   `conf:"sender" usage:"field of each relayed payload that the edge sets to the user who pushed it, such as from; empty relays payloads unchanged"`
	SkipHistory  []string `conf:"skip-history" usage:"events that the history does not store, such as typing: names, or prefixes with *"`
	LatestEvents []string `conf:"latest-events" usage:"events of which only the latest counts, such as cursor: names, or prefixes with *. They skip the history, and for a client that falls behind, a newer one of the same sender replaces the waiting one"`

	PushOnlyClients bool `conf:"push-only-clients" usage:"let only clients read a topic whose claim topics lists it. A client that has it only in the claim push can join, push and be listed in presence, but receives no broadcasts, history or presence list. All other clients are rejected"`
}

// History configures how many messages of each topic routers keep, for clients that
// reconnect. Messages are removed when any limit is reached.
type History struct {
	Size  int           `conf:"size" usage:"maximum number of messages to keep for each topic; 0 turns the history off"`
	TTL   time.Duration `conf:"ttl" default:"5m" needs:"history.size" usage:"maximum age of these messages"`
	Bytes conf.Size     `conf:"bytes" default:"1MiB" needs:"history.size" usage:"maximum size of these messages"`
}

// Enabled reports whether topics have a history.
func (h History) Enabled() bool { return h.Size > 0 }

func (h History) validate(check func(ok bool, format string, args ...any)) {
	check(h.Size >= 0 && h.Size <= MaxHistorySize, "history.size: must be 0 to %d, got %d", MaxHistorySize, h.Size)
	check(h.TTL > 0 || !h.Enabled(), "history.ttl: must be positive, got %s", h.TTL)
	check(h.Bytes > 0 || !h.Enabled(), "history.bytes: must be positive, got %d", h.Bytes)
}

// Defaults of a namespace.
const (
	DefaultTimeout   = 5 * time.Second
	DefaultMaxListed = 1000

	DefaultHistoryTTL   = 5 * time.Minute
	DefaultHistoryBytes = 1 << 20
)

// Limits of a history.
const (
	MaxHistorySize = 100_000
	MaxReplay      = 1000
)

// SetDefaults sets the fields that are empty, except for the rules that must be stated.
func (n *Namespace) SetDefaults() {
	if n.Bound() { // the claim already keeps other clients out
		n.Join = cmp.Or(n.Join, JoinOpen)
	}

	n.Timeout = cmp.Or(n.Timeout, DefaultTimeout)
	n.Presence.MaxListed = cmp.Or(n.Presence.MaxListed, DefaultMaxListed)
	if n.History.Enabled() {
		n.History.TTL = cmp.Or(n.History.TTL, DefaultHistoryTTL)
		n.History.Bytes = cmp.Or(n.History.Bytes, DefaultHistoryBytes)
	}
}

// CallsHandler reports whether n has a handler.
func (n *Namespace) CallsHandler() bool { return n.Handler != "" }

// AllowsEvent reports whether clients may push an event, as far as its name decides.
func (n *Namespace) AllowsEvent(event string) bool {
	return n.ClientEvents == nil || matchesAny(n.ClientEvents, event)
}

// SkipsHistory reports whether an event is kept out of the history.
func (n *Namespace) SkipsHistory(event string) bool {
	return matchesAny(n.SkipHistory, event) || n.OnlyLatest(event)
}

// OnlyLatest reports whether only the latest value of an event counts.
func (n *Namespace) OnlyLatest(event string) bool { return matchesAny(n.LatestEvents, event) }

// Validate returns all errors in n.
func (n *Namespace) Validate() error {
	var problems conf.Problems
	check := func(ok bool, format string, args ...any) {
		problems.Check(ok, "namespace %q: "+format, append([]any{n.Topics}, args...)...)
	}

	validateTopics(n.Topics, check)
	problems.Add(n.omissions())
	check(slices.Contains([]Join{"", JoinOpen, JoinToken, JoinHandler}, n.Join), "join: %q is none of open, token and handler", n.Join)
	check(slices.Contains([]Push{"", PushRelay, PushRelayOthers, PushDeny, PushHandler}, n.Push),
		"push: %q is none of relay, relay_others, deny and handler", n.Push)
	check(n.Dialect == DialectPhoenix || n.Dialect == DialectSupabase, "dialect: %q is not supabase", n.Dialect)

	needs := n.Join == JoinHandler || n.Push == PushHandler || n.Presence.Key == KeyHandler
	check(!needs || n.Handler != "", "handler: a gRPC target or a URL is required, because join, push or presence uses it")
	undecided := n.Join == "" || n.Push == ""
	check(needs || undecided || n.Handler == "", "handler: it is not used; set join or push to handler, or omit it")
	check(n.HandlerCalls >= 0, "handler_calls: must be at least 1, got %d", n.HandlerCalls)
	check(n.HandlerCalls == 0 || n.Handler != "", "handler_calls: the namespace has no handler; omit it")
	check(n.Timeout > 0, "timeout: must be positive, got %s", n.Timeout)
	check(!n.PushOnlyClients || n.Join != JoinOpen || n.Bound() || n.Dialect == DialectSupabase,
		"push_only_clients: every client may read, because join is open; set join to token")

	n.validateEvents(check)
	n.Presence.validate(check)
	check(len(n.Presence.Update) == 0 || n.Dialect == DialectPhoenix, "presence.update: Supabase clients call track instead; omit it")
	n.History.validate(check)
	check(n.Replay >= 0 && n.Replay <= MaxReplay, "replay: must be 0 to %d, got %d", MaxReplay, n.Replay)
	check(n.Replay == 0 || n.History.Enabled(), "replay: it needs a history; set history.size")
	return problems.Err()
}

func (n *Namespace) validateEvents(check func(ok bool, format string, args ...any)) {
	for _, event := range slices.Concat(n.ClientEvents, n.SkipHistory, n.LatestEvents) {
		check(!strings.Contains(strings.TrimSuffix(event, "*"), "*"), "event %q: * is only allowed at the end", event)
	}

	// With false, ServerOwns checks only the events that the server owns in every dialect.
	for _, event := range n.ClientEvents {
		check(!channel.ServerOwns(event, false), "client_events: %q belongs to the server; remove it", event)
	}
	for _, event := range n.LatestEvents {
		check(event != "", "latest_events: an event has no name; remove it")
		check(!channel.ServerOwns(event, false), "latest_events: %q belongs to the server; remove it", event)
	}

	check(len(n.ClientEvents) == 0 || n.Push != PushDeny, "client_events: push is deny; set it to relay, relay_others or handler")
	neverRelays := n.Push == PushDeny || n.Push == PushHandler
	check(n.Sender == "" || !neverRelays, "sender: it applies to relayed pushes, but push is %s; omit it", n.Push)
	check(n.Sender != "true" && n.Sender != "false", "sender: must be the name of a field, such as from, got %s", n.Sender)
	check(len(n.SkipHistory) == 0 || n.History.Enabled(), "skip_history: it needs a history; set history.size")
}
