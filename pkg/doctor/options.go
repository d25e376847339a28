package doctor

import (
	"maps"
	"slices"
	"strconv"
)

// options finds options that must be equal in the fleet, but are not.
func options(f Fleet) []Finding {
	var all []Finding
	for _, name := range slices.Sorted(maps.Keys(f.Options)) {
		text := differences(f.Options[name], func(value string) string { return strconv.Quote(value) + " on " })
		if text != "" {
			all = append(all, Finding{
				MixedOptions, name, "processes differ in " + name + ": " + text,
				"Clients that resume have to reload when a topic moves between these routers, and cannot resume where it has no history.",
				"Give all routers and edges the same namespaces, and all routers the same history-store. During a rollout, complete it or undo it.",
			})
		}
	}
	return all
}
