package conf

import (
	"iter"
	"path"
	"slices"
	"strings"
)

// headings group the options of all services in --help and in the reference. Names can
// end in a star. The first heading has the options of each service that most fleets
// set; an option that is below two headings belongs to the first one.
var headings = []struct{ title, options string }{ //nolint:gochecknoglobals // a constant table
	{"Main options", `namespaces config id listen grpc grpc-advertise http presence-grpc gossip join admin agent routers
		check-origin connect token-secrets token-keys api-keys max-moves-per-second log-level`},
	{"WebSocket and long-poll", `demo supabase* mounts compress subprotocols websocket-only longpoll-* sse
		proxy-protocol proxy-protocol-from`},
	{"Client authentication", "token-* explain-rejections"},
	{"Client limits", `*idle-timeout handshake-timeout max-header-size max-frame-size max-fragmented-message-size max-joins
		close-* pushes-per-second outbox-bytes replay-bytes send-buffer max-connections* sockets-per-ip max-lifetime`},
	{"Topics and backends", "tenant-claim connect-* handler-* events-* history-* presence-interval"},
	{"Outbox", "database notify-database poll"},
	{"Reloading", "watch-config"},
	{"Fleet", "failure-timeout cluster site bridge redis-fleet gossip-* *-bytes"},
	{"TLS", "tls-* public-tls-* insecure fleet-auth"},
	{"Rebalancing and draining", `group revision capacity advertise drain-* weight-wait high-*`},
	{"Dashboard", "dashboard dashboard-*"},
	{"Kubernetes", "kubernetes-*"},
	{"Logs, traces and metrics", "output otlp-endpoint trace-* allowed-hosts"},
	{OtherOptions, "*"},
	{"Tuning", tuning},
}

// tuning lists the options that only --help-all and the reference show. They belong to no other
// heading, even if one of its patterns matches.
const tuning = `engine writer loops uplink-bytes edge-bytes peer-bytes buffer-bytes replay-bytes handler-wait-bytes
	join-rejection-delay rejection-* min-move* move-spread reconnect-wait max-arrivals-per-second
	discovery-interval token-jwks-refresh max-pending-pushes drain-wait`

// oneServer lists the options in the --help of a process that runs alone.
const oneServer = `namespaces config listen http grpc presence-grpc admin check-origin connect token-secrets token-keys
	api-keys log-level demo sse supabase token-jwks token-issuer token-audience connect-cookies connect-handler events-handler
	handler-calls handler-secret database watch-config public-tls-* dashboard output help* version`

// inHelp reports whether --help shows an option. --help-all shows the others, too.
func inHelp(option string, alone bool) bool {
	if alone {
		return matches(oneServer, option)
	}
	return !matches(tuning, option)
}

// firstOption precedes all others, because every application sets it.
const firstOption = "namespaces"

// OtherOptions is the heading of options that have no other.
const OtherOptions = "Other options"

// section is a heading and what is below it.
type section[T any] struct {
	title   string
	options []T
}

// sections puts options below their headings, and keeps their order there.
func sections[T any](all []T, name func(T) string) []section[T] {
	found := make([]section[T], len(headings))
	for _, o := range all {
		i := headingOf(name(o))
		at := len(found[i].options)
		if name(o) == firstOption {
			at = 0
		}
		found[i].title = headings[i].title
		found[i].options = slices.Insert(found[i].options, at, o)
	}

	used := found[:0]
	for _, s := range found {
		if len(s.options) > 0 {
			used = append(used, s)
		}
	}
	if len(used) == 1 {
		used[0].title = "Options"
	}
	return used
}

// BySubject yields each heading of the reference that has some of these flags, with its flags.
func BySubject(flags []string) iter.Seq2[string, []string] {
	return func(yield func(string, []string) bool) {
		for _, s := range sections(flags, func(flag string) string { return flag }) {
			if !yield(s.title, s.options) {
				return
			}
		}
	}
}

func headingOf(option string) int {
	for i, h := range headings {
		if matches(h.options, option) && !matches(tuning, option) {
			return i
		}
	}
	return len(headings) - 1
}

// matches reports whether the name of an option matches one of the patterns, which are
// separated by spaces.
func matches(patterns, option string) bool {
	for pattern := range strings.FieldsSeq(patterns) {
		if ok, err := path.Match(pattern, option); ok && err == nil {
			return true
		}
	}
	return false
}
