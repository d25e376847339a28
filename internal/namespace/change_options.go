package namespace

import (
	"slices"
)

// optionRow says what a reload does when one option of a namespace changes.
type optionRow struct {
	key     string
	effects func(is, was *Namespace) Effects
}

// options has one row for each option, or a test fails.
var options = []optionRow{ //nolint:gochecknoglobals // a constant table
	{"join", func(is, was *Namespace) Effects {
		if is.Join == was.Join {
			return Effects{}
		}
		return Effects{Recheck: true, Rejoin: is.Join == JoinHandler, Looser: was.Join != JoinOpen}
	}},
	{"topics", func(is, was *Namespace) Effects {
		moved := is.Topics != was.Topics
		eitherBound := is.Bound() || was.Bound()
		return Effects{
			Recheck: moved && eitherBound,
			Rejoin:  moved && is.Join == JoinHandler && is.Handler != was.Handler,
			Looser:  was.Bound() && !is.Bound(),
		}
	}},
	{"push-only-clients", func(is, was *Namespace) Effects {
		return Effects{
			Recheck: is.PushOnlyClients != was.PushOnlyClients, Looser: was.PushOnlyClients && !is.PushOnlyClients,
		}
	}},
	{"push", func(is, was *Namespace) Effects { return Effects{Looser: relays(is) && !relays(was)} }},
	{"client-events", func(is, was *Namespace) Effects {
		return Effects{Looser: is.ClientEvents == nil && was.ClientEvents != nil}
	}},
	{"sender", func(is, was *Namespace) Effects {
		return Effects{Looser: relays(is) && is.Sender == "" && was.Sender != ""}
	}},
	{"handler", nextUse}, // one that has only moved to another address does not decide again
	{"dialect", func(is, was *Namespace) Effects { return Effects{Rejoin: is.Dialect != was.Dialect} }},
	{"presence.key", func(is, was *Namespace) Effects {
		return Effects{Rejoin: is.Presence.Enabled() && is.Presence.Key != was.Presence.Key}
	}},
	{"presence.meta", func(is, was *Namespace) Effects {
		return Effects{Rejoin: is.Presence.Enabled() && !slices.Equal(is.Presence.Meta, was.Presence.Meta)}
	}},
	{"presence.update", func(is, was *Namespace) Effects {
		allowsUpdates := len(is.Presence.Update) > 0 && len(was.Presence.Update) == 0
		return Effects{Rejoin: is.Presence.Enabled() && allowsUpdates}
	}},
	{"presence.max-listed", nextUse},
	{"timeout", nextUse},
	{"handler-calls", nextUse},
	{"history.size", nextUse},
	{"history.ttl", nextUse},
	{"history.bytes", nextUse},
	{"replay", nextUse},
	{"skip-history", nextUse},
	{"latest-events", nextUse},
}

// nextUse is for an option that no right and no state of an open channel depend on.
func nextUse(_, _ *Namespace) Effects { return Effects{} }

func relays(n *Namespace) bool {
	return n.Push == PushRelay || n.Push == PushRelayOthers
}
