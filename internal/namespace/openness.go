package namespace

import (
	"crypto/sha256"
	"fmt"
	"slices"
)

// This file finds the rules that keep clients out, and says what a process allows that lacks them.

// restricts reports whether a namespace requires a token or a handler, binds a claim or denies something. A list that
// merely omits topics does not count: routers need only the namespaces with a history or a handler.
func restricts(n *Namespace) bool {
	limitsJoins := n.Join != JoinOpen || n.Bound()
	limitsPushes := !relays(n) || n.ClientEvents != nil || n.Sender != ""
	return limitsJoins || limitsPushes || n.CallsHandler() || n.Presence.UsesClaims()
}

// Summary is equal for lists with the same rules for access, and histories for the same topics. It omits the
// addresses of handlers, and the sizes and times, which each site may choose.
func Summary(all []*Namespace) string {
	var lines []string
	for _, n := range all {
		lines = append(lines, fmt.Sprintf("%q %s %s %t %q %q %t", n.Topics, n.Join, n.Push,
			n.ClientEvents == nil, slices.Sorted(slices.Values(n.ClientEvents)), n.Sender, n.History.Enabled()))
	}
	slices.Sort(lines)
	return fmt.Sprintf("%.8x", sha256.Sum256(fmt.Append(nil, lines)))
}
