package topicrules

import (
	"slices"

	"github.com/skein-mesh/skein/pkg/namespace"
)

// This file declares what a reload does when an option of a namespace changes. A test
// fails for an option that [options] lacks.

// Effects are the consequences of a change. Without any, the new value applies from its next use.
type Effects struct {
	// Recheck makes the edge apply its rules for joins to the open channels, and end those that fail.
	Recheck bool
	// Rejoin makes open channels join again, because the change needs the parameters of a join or a handler.
	Rejoin bool
	// Looser means that clients can do more. A file that may have been cut off must not cause that.
	Looser bool
}

// EffectsOf returns the effects of replacing the namespace was by is.
func EffectsOf(is, was *namespace.Namespace) (all Effects) {
	for _, o := range options {
		e := o.effects(is, was)
		all = Effects{all.Recheck || e.Recheck, all.Rejoin || e.Rejoin, all.Looser || e.Looser}
	}
	return all
}

// options has one row for each option of a namespace.
var options = []struct { //nolint:gochecknoglobals // a constant table
	key     string
	effects func(is, was *namespace.Namespace) Effects
}{
	{"topics", func(is, was *namespace.Namespace) Effects {
		moved := is.Topics != was.Topics
		eitherBound := is.Bound() || was.Bound()
		return Effects{
			Recheck: moved && eitherBound,
			Rejoin:  moved && is.Join == namespace.JoinHandler && is.Handler != was.Handler,
			Looser:  was.Bound() && !is.Bound(),
		}
	}},
	{"join", func(is, was *namespace.Namespace) Effects {
		if is.Join == was.Join {
			return Effects{}
		}
		return Effects{Recheck: true, Rejoin: is.Join == namespace.JoinHandler, Looser: was.Join != namespace.JoinOpen}
	}},
	{"push-only-clients", func(is, was *namespace.Namespace) Effects {
		return Effects{Recheck: is.PushOnlyClients != was.PushOnlyClients}
	}},
	{"push", func(is, was *namespace.Namespace) Effects {
		return Effects{Looser: relays(is) && !relays(was)}
	}},
	{"client-events", func(is, was *namespace.Namespace) Effects {
		return Effects{Looser: is.ClientEvents == nil && was.ClientEvents != nil}
	}},
	{"sender", func(is, was *namespace.Namespace) Effects {
		return Effects{Looser: relays(is) && is.Sender == "" && was.Sender != ""}
	}},
	{"dialect", func(is, was *namespace.Namespace) Effects {
		return Effects{Rejoin: is.Dialect != was.Dialect}
	}},
	{"presence.key", func(is, was *namespace.Namespace) Effects {
		return Effects{Rejoin: is.Presence.Enabled() && is.Presence.Key != was.Presence.Key}
	}},
	{"presence.meta", func(is, was *namespace.Namespace) Effects {
		return Effects{Rejoin: is.Presence.Enabled() && !slices.Equal(is.Presence.Meta, was.Presence.Meta)}
	}},
	{"presence.update", func(is, was *namespace.Namespace) Effects {
		return Effects{Rejoin: is.Presence.Enabled() && len(is.Presence.Update) > 0 && len(was.Presence.Update) == 0}
	}},
	{"presence.max-listed", nextUse},
	{"handler", nextUse}, // one that has only moved to another address does not decide again
	{"timeout", nextUse},
	{"history.size", nextUse},
	{"history.ttl", nextUse},
	{"history.bytes", nextUse},
	{"replay", nextUse},
	{"skip-history", nextUse},
	{"latest-events", nextUse},
}

// nextUse is for an option that no right and no state of an open channel depend on.
func nextUse(_, _ *namespace.Namespace) Effects { return Effects{} }

func relays(n *namespace.Namespace) bool {
	return n.Push == namespace.PushRelay || n.Push == namespace.PushRelayOthers
}
