// Package namespace contains the rules for topics with a common prefix: who may join
// them, what happens to pushes, which backend decides, and which users are listed as
// online.
package namespace

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/skein-mesh/skein/pkg/conf"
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

// Namespace contains the rules for one kind of topics.
type Namespace struct {
	Topics   string        `conf:"topics" usage:"topics of this namespace: an exact name, a prefix such as room:*, or * for all"`
	Join     Join          `conf:"join" usage:"rule for joins: open accepts every client, token requires a token that allows the topic, handler calls the backend"`
	Push     Push          `conf:"push" usage:"rule for pushes: relay broadcasts them, relay_others does the same without the sender, deny rejects them, handler calls the backend"`
	Handler  string        `conf:"handler" usage:"URL or gRPC target of the backend that decides, such as https://app.example/skein or dns:///chat:50051"`
	Timeout  time.Duration `conf:"timeout" usage:"timeout for calls of the handler"`
	Dialect  Dialect       `conf:"dialect" usage:"supabase for clients of Supabase's realtime-js; empty for stock Phoenix"`
	Presence Presence      `conf:"presence"`
	History  History       `conf:"history"`
	Replay   int           `conf:"replay" usage:"number of messages from the history that every join receives, also from clients that do not resume; 1 sends the latest value"`
}

// History configures how many messages of each topic routers keep, for clients that
// reconnect. Messages are removed when any limit is reached.
type History struct {
	Size  int           `conf:"size" usage:"maximum number of messages to keep for each topic; 0 turns the history off"`
	TTL   time.Duration `conf:"ttl" usage:"maximum age of these messages"`
	Bytes conf.Size     `conf:"bytes" usage:"maximum size of these messages"`
}

// Enabled reports whether topics have a history.
func (h History) Enabled() bool { return h.Size > 0 }

func (h History) validate(check func(ok bool, format string, args ...any)) {
	check(h.Size >= 0 && h.Size <= MaxHistorySize, "history.size: must be 0 to %d, got %d", MaxHistorySize, h.Size)
	check(h.TTL > 0 || !h.Enabled(), "history.ttl: must be positive, got %s", h.TTL)
	check(h.Bytes > 0 || !h.Enabled(), "history.bytes: must be positive, got %d", h.Bytes)
}

// Presence configures the list of online users in a topic.
type Presence struct {
	Key       string   `conf:"key" usage:"source of the user's key: claims.NAME of the token, params.NAME of the join, or handler; empty turns presence off"`
	Meta      []string `conf:"meta" usage:"data about the user that clients receive: names of join params, NAME.* for the members of a param, online_at for the time in seconds"`
	MaxListed int      `conf:"max-listed" usage:"maximum number of presences in the list of a topic; above it, clients receive only their number"`
}

// Enabled reports whether topics have a presence list.
func (p Presence) Enabled() bool { return p.Key != "" }

// Sources of a presence key.
const (
	KeyHandler = "handler"
	KeyClaims  = "claims."
	KeyParams  = "params."
)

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

// SetDefaults sets the fields that are empty.
func (n *Namespace) SetDefaults() {
	n.Join = cmp.Or(n.Join, JoinOpen)
	n.Push = cmp.Or(n.Push, PushRelay)
	n.Timeout = cmp.Or(n.Timeout, DefaultTimeout)
	n.Presence.MaxListed = cmp.Or(n.Presence.MaxListed, DefaultMaxListed)
	if n.History.Enabled() {
		n.History.TTL = cmp.Or(n.History.TTL, DefaultHistoryTTL)
		n.History.Bytes = cmp.Or(n.History.Bytes, DefaultHistoryBytes)
	}
}

// CallsHandler reports whether n has a handler.
func (n *Namespace) CallsHandler() bool { return n.Handler != "" }

// Match reports whether a topic belongs to n.
func (n *Namespace) Match(topic string) bool {
	if prefix, ok := strings.CutSuffix(n.Topics, "*"); ok {
		return strings.HasPrefix(topic, prefix)
	}
	return topic == n.Topics
}

// Validate returns all errors in n.
func (n *Namespace) Validate() error {
	var errs []error
	check := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf("namespace %q: "+format, append([]any{n.Topics}, args...)...))
		}
	}
	check(n.Topics != "", "topics: an exact name, a prefix such as room:*, or * is required")
	check(!strings.Contains(strings.TrimSuffix(n.Topics, "*"), "*"), "topics: * is only allowed at the end")
	check(slices.Contains([]Join{JoinOpen, JoinToken, JoinHandler}, n.Join), "join: %q is none of open, token and handler", n.Join)
	check(slices.Contains([]Push{PushRelay, PushRelayOthers, PushDeny, PushHandler}, n.Push),
		"push: %q is none of relay, relay_others, deny and handler", n.Push)
	check(n.Dialect == DialectPhoenix || n.Dialect == DialectSupabase, "dialect: %q is not supabase", n.Dialect)
	needs := n.Join == JoinHandler || n.Push == PushHandler || n.Presence.Key == KeyHandler
	check(!needs || n.Handler != "", "handler: a gRPC target or a URL is required, because join, push or presence uses it")
	check(needs || n.Handler == "", "handler: it is not used; set join or push to handler, or omit it")
	check(n.Timeout > 0, "timeout: must be positive, got %s", n.Timeout)
	n.Presence.validate(check)
	n.History.validate(check)
	check(n.Replay >= 0 && n.Replay <= MaxReplay, "replay: must be 0 to %d, got %d", MaxReplay, n.Replay)
	check(n.Replay == 0 || n.History.Enabled(), "replay: it needs a history; set history.size")
	return errors.Join(errs...)
}

func (p Presence) validate(check func(ok bool, format string, args ...any)) {
	name, claims := strings.CutPrefix(p.Key, KeyClaims)
	if !claims {
		name, _ = strings.CutPrefix(p.Key, KeyParams)
	}
	known := p.Key == "" || p.Key == KeyHandler || name != p.Key && name != ""
	check(known, "presence.key: %q is none of claims.NAME, params.NAME and handler", p.Key)
	check(p.MaxListed > 0, "presence.max_listed: must be positive, got %d", p.MaxListed)
}

// Set finds the namespace of a topic. It is immutable, and may be used concurrently.
type Set struct {
	history  bool // at least one namespace has a history
	exact    map[string]*Namespace
	prefixes []*Namespace // longest first
}

// Default returns the namespaces of a fleet without configuration: every topic can be
// joined, pushes are relayed, and topics "presence:*" have a presence list.
func Default() []Namespace {
	presence := Namespace{Topics: "presence:*", Presence: Presence{Key: KeyParams + "user_id", Meta: []string{"meta.*", "online_at"}}}
	all := Namespace{Topics: "*"}
	presence.SetDefaults()
	all.SetDefaults()
	return []Namespace{presence, all}
}

// NewSet returns a set of namespaces. Each namespace must be valid.
func NewSet(all []Namespace) (*Set, error) {
	s := &Set{exact: map[string]*Namespace{}}
	seen := map[string]bool{}
	for _, n := range all {
		if seen[n.Topics] {
			return nil, twice(n.Topics)
		}
		seen[n.Topics] = true
		s.history = s.history || n.History.Enabled()
		if strings.HasSuffix(n.Topics, "*") {
			s.prefixes = append(s.prefixes, &n)
		} else {
			s.exact[n.Topics] = &n
		}
	}
	slices.SortStableFunc(s.prefixes, func(a, b *Namespace) int { return cmp.Compare(len(b.Topics), len(a.Topics)) })
	return s, nil
}

// Of returns the namespace of a topic. An exact name takes precedence over a prefix, and
// a longer prefix over a shorter one. Of returns nil if no namespace matches; such a
// topic cannot be joined.
func (s *Set) Of(topic string) *Namespace {
	if n := s.exact[topic]; n != nil {
		return n
	}
	for _, n := range s.prefixes {
		if n.Match(topic) {
			return n
		}
	}
	return nil
}

// History returns the limits of the history of a topic, or nil if it has none.
func (s *Set) History(topic string) *History {
	if n := s.Of(topic); n != nil && n.History.Enabled() {
		return &n.History
	}
	return nil
}

// HistoryLimits returns the method History, or nil if no topic has a history.
func (s *Set) HistoryLimits() func(topic string) *History {
	if !s.history {
		return nil
	}
	return s.History
}

// All returns all namespaces, exact names first.
func (s *Set) All() []*Namespace {
	all := make([]*Namespace, 0, len(s.exact)+len(s.prefixes))
	for _, n := range s.exact {
		all = append(all, n)
	}
	slices.SortFunc(all, func(a, b *Namespace) int { return strings.Compare(a.Topics, b.Topics) })
	return append(all, s.prefixes...)
}
