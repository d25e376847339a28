package rebalance

import (
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/skein-mesh/skein/pkg/grant"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// The kinds of failures.
const (
	ofConnections = "connections" // rejected
	ofJoins       = "joins"       // rejected
	ofCloses      = "closes"
	ofPushes      = "pushes"
)

// cause is a reason for which an edge fails a client.
type cause struct{ kind, reason string }

// isRetried reports whether a client repeats the failure at once, so that edges count it many times.
func (c cause) isRetried() bool { return c.kind == ofConnections || c.kind == ofJoins }

// rules names the options behind the rejections that always count. The same options can work in one group and not in
// the other, as when the new edges cannot reach token_jwks.
var rules = map[cause]string{ //nolint:gochecknoglobals // a constant table
	{ofConnections, "origin_refused"}:    "check_origin",
	{ofConnections, "token_missing"}:     "connect and token_param",
	{ofConnections, "token_invalid"}:     "token_secrets, token_keys, token_jwks, token_audience and token_issuer",
	{ofConnections, "token_unavailable"}: "token_jwks",
	{ofConnections, "api_key_invalid"}:   "supabase_keys",
	{ofConnections, "path"}:              "mounts",
	{ofConnections, "subprotocol"}:       "subprotocols",
	{ofConnections, "sse_request"}:       "sse",
	{ofConnections, "header_size"}:       "max_header_size",
	{ofConnections, "proxy_header"}:      "proxy_protocol",
	{ofJoins, "join_unmatched"}:          "namespaces",
	{ofJoins, "join_unauthorized"}:       "join in namespaces, token_secrets, token_keys and token_jwks",
	{ofJoins, "too_many_channels"}:       "max_joins",
}

// limits names the options behind the failures that also depend on the clients, the load or the handlers. They count
// only if the groups differ in one of these options.
var limits = map[cause][]string{ //nolint:gochecknoglobals // a constant table
	{ofConnections, "address"}:             {"sockets_per_ip"},
	{ofConnections, "user_limit"}:          {"max_connections_per_user"},
	{ofConnections, "full"}:                {"max_connections"},
	{ofConnections, "peer"}:                {"proxy_protocol", "proxy_protocol_from"},
	{ofConnections, "plaintext"}:           {"public_tls_cert"},
	{ofConnections, "unexpected_tls"}:      {"public_tls_cert"},
	{ofConnections, "token_expired"}:       {"token_leeway"},
	{ofConnections, "handler_refused"}:     {"connect", "connect_handler", "connect_cookies", "connect_headers"},
	{ofConnections, "handler_unavailable"}: {"connect", "connect_handler", "connect_timeout"},
	{ofCloses, "too_big"}:                  {"max_frame_size", "max_fragmented_message_size"},
	{ofCloses, "idle"}:                     {"idle_timeout"},
	{ofCloses, "slow"}:                     {"outbox_bytes", "send_buffer"},
	{ofCloses, "payload"}:                  {"compress"},
	{ofPushes, "push_denied"}:              {"namespaces", "push", "client_events"},
	{ofPushes, "rate_limited"}:             {"pushes_per_second"},
	{ofPushes, "overloaded"}:               {"max_pending_pushes", "handler_wait_bytes", "uplink_bytes"},
}

// optionBehind returns the options of the new group that cause a failure, or "" if it does not count. differing has the
// keys in which the groups differ.
func (c cause) optionBehind(differing []string) string {
	if options, isRule := rules[c]; isRule {
		return options
	}

	unrelated := func(key string) bool { return !slices.Contains(limits[c], optionOf(key)) }
	return strings.Join(slices.DeleteFunc(slices.Clone(differing), unrelated), " and ")
}

// optionOf returns push for namespaces["room:*"].push, and namespaces for namespaces["room:*"].
func optionOf(key string) string {
	if end := strings.LastIndex(key, "]."); end >= 0 && !strings.HasSuffix(key, "]") {
		return key[end+len("]."):]
	}
	option, _, _ := strings.Cut(key, "[")
	return option
}

// showsLate reports whether the groups differ in an option that fails a client only some time after its join. A
// whole namespace does not count: clients repeat their joins of a removed one, so a longer watch would fail for it.
func showsLate(differing []string) bool {
	differing = slices.DeleteFunc(slices.Clone(differing), func(key string) bool { return optionOf(key) == "namespaces" })
	for c := range limits {
		if !c.isRetried() && c.optionBehind(differing) != "" {
			return true
		}
	}
	return false
}

// failuresOf returns the counters of a report, which may be nil.
func failuresOf(e *fleetv1.Edge) map[cause]int64 {
	all := map[cause]int64{}
	add := func(kind string, counts []*fleetv1.ReasonCount, onlyLimits bool) {
		for _, count := range counts {
			c := cause{kind, count.GetReason()}
			if !onlyLimits || limits[c] != nil {
				all[c] += bounded(count)
			}
		}
	}

	// Most closed sockets are no failures, and port scanners cause most of the refused connections.
	a := e.GetActivity()
	add(ofConnections, a.GetRejectedSockets(), false)
	add(ofConnections, a.GetRefusedConnections(), true)
	add(ofJoins, a.GetRejectedJoins(), false)
	add(ofCloses, a.GetClosed(), true)
	add(ofPushes, a.GetFailedPushes(), false)

	// No option causes the expired tokens among the unauthorized joins.
	unauthorized := cause{ofJoins, "join_unauthorized"}
	for _, count := range a.GetJoinRejections() {
		if count.GetReason() == grant.ErrExpired.Error() {
			expired := min(bounded(count), all[unauthorized])
			all[unauthorized] -= expired
			all[cause{ofJoins, "token_expired"}] += expired
		}
	}
	return all
}

// victimsOf is [failuresOf], but counts each connection only once for its failed pushes.
func victimsOf(e *fleetv1.Edge) map[cause]int64 {
	all := failuresOf(e)
	maps.DeleteFunc(all, func(c cause, _ int64) bool { return c.kind == ofPushes })
	for _, count := range e.GetActivity().GetFailedPushers() {
		all[cause{ofPushes, count.GetReason()}] += bounded(count)
	}
	return all
}

// bounded keeps the sums of all edges from overflowing.
func bounded(c *fleetv1.ReasonCount) int64 {
	return int64(min(c.GetCount(), math.MaxInt64>>24))
}
