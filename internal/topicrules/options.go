package topicrules

import (
	"slices"

	"github.com/skein-mesh/skein/pkg/namespace"
)

// optionRow says what one option of a namespace means for access and for a reload.
type optionRow struct {
	key string
	// restriction describes how the option keeps clients out of a namespace, or returns "" if it does not. An edge
	// without rules stays unready while its routers have a restriction.
	restriction func(n *namespace.Namespace) string
	// effects says what a reload does when the option changes.
	effects func(is, was *namespace.Namespace) Effects
}

// options has one row for each option, or a test fails. The rows name no fields, so the compiler demands each one. Of
// several restrictions, operators see the first.
var options = []optionRow{ //nolint:gochecknoglobals // a constant table
	{
		"join",
		func(n *namespace.Namespace) string {
			return textIf(n.Join != namespace.JoinOpen, "has join: "+string(n.Join))
		},
		func(is, was *namespace.Namespace) Effects {
			if is.Join == was.Join {
				return Effects{}
			}
			return Effects{
				Recheck: true, Rejoin: is.Join == namespace.JoinHandler, Looser: was.Join != namespace.JoinOpen,
			}
		},
	},
	{
		"topics",
		func(n *namespace.Namespace) string { return textIf(n.Bound(), "is bound to a claim") },
		func(is, was *namespace.Namespace) Effects {
			moved := is.Topics != was.Topics
			eitherBound := is.Bound() || was.Bound()
			return Effects{
				Recheck: moved && eitherBound,
				Rejoin:  moved && is.Join == namespace.JoinHandler && is.Handler != was.Handler,
				Looser:  was.Bound() && !is.Bound(),
			}
		},
	},
	{
		"push-only-clients",
		restrictsNobody, // it lets further clients in
		func(is, was *namespace.Namespace) Effects {
			return Effects{Recheck: is.PushOnlyClients != was.PushOnlyClients}
		},
	},
	{
		"push",
		func(n *namespace.Namespace) string {
			return textIf(n.Push == namespace.PushDeny || n.Push == namespace.PushHandler, "has push: "+string(n.Push))
		},
		func(is, was *namespace.Namespace) Effects { return Effects{Looser: relays(is) && !relays(was)} },
	},
	{
		"client-events",
		func(n *namespace.Namespace) string { return textIf(n.ClientEvents != nil, "has client_events") },
		func(is, was *namespace.Namespace) Effects {
			return Effects{Looser: is.ClientEvents == nil && was.ClientEvents != nil}
		},
	},
	{
		"sender",
		func(n *namespace.Namespace) string { return textIf(n.Sender != "", "has a sender") },
		func(is, was *namespace.Namespace) Effects {
			return Effects{Looser: relays(is) && is.Sender == "" && was.Sender != ""}
		},
	},
	{
		"handler",
		func(n *namespace.Namespace) string { return textIf(n.CallsHandler(), "has a handler") },
		nextUse, // one that has only moved to another address does not decide again
	},
	{
		"dialect",
		restrictsNobody,
		func(is, was *namespace.Namespace) Effects { return Effects{Rejoin: is.Dialect != was.Dialect} },
	},
	{
		"presence.key",
		presenceFromClaims,
		func(is, was *namespace.Namespace) Effects {
			return Effects{Rejoin: is.Presence.Enabled() && is.Presence.Key != was.Presence.Key}
		},
	},
	{
		"presence.meta",
		presenceFromClaims,
		func(is, was *namespace.Namespace) Effects {
			return Effects{Rejoin: is.Presence.Enabled() && !slices.Equal(is.Presence.Meta, was.Presence.Meta)}
		},
	},
	{
		"presence.update",
		restrictsNobody,
		func(is, was *namespace.Namespace) Effects {
			allowsUpdates := len(is.Presence.Update) > 0 && len(was.Presence.Update) == 0
			return Effects{Rejoin: is.Presence.Enabled() && allowsUpdates}
		},
	},
	{"presence.max-listed", restrictsNobody, nextUse},
	{"timeout", restrictsNobody, nextUse},
	{"history.size", restrictsNobody, nextUse},
	{"history.ttl", restrictsNobody, nextUse},
	{"history.bytes", restrictsNobody, nextUse},
	{"replay", restrictsNobody, nextUse},
	{"skip-history", restrictsNobody, nextUse},
	{"latest-events", restrictsNobody, nextUse},
}

// restrictsNobody is for an option without which no client could join, read or push more.
func restrictsNobody(*namespace.Namespace) string { return "" }

func presenceFromClaims(n *namespace.Namespace) string {
	return textIf(n.Presence.UsesClaims(), "takes presence from claims")
}

func textIf(condition bool, text string) string {
	if !condition {
		return ""
	}
	return text
}

// nextUse is for an option that no right and no state of an open channel depend on.
func nextUse(_, _ *namespace.Namespace) Effects { return Effects{} }

func relays(n *namespace.Namespace) bool {
	return n.Push == namespace.PushRelay || n.Push == namespace.PushRelayOthers
}
