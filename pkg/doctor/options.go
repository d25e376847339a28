package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// options finds options that must be equal in the fleet, but are not.
func options(f Fleet) []Finding {
	var all []Finding
	for _, name := range slices.Sorted(maps.Keys(f.Options)) {
		var parts []string
		for _, g := range grouped(f.Options[name]) {
			parts = append(parts, fmt.Sprintf("%q on %s", g.value, strings.Join(g.ids, ", ")))
		}
		if len(parts) > 1 {
			all = append(all, Finding{
				MixedOptions, name, "processes differ in " + name + ": " + strings.Join(parts, "; "),
				"Clients that resume have to reload when a topic moves between these routers, and cannot resume where it has no history.",
				"Give all routers and edges the same namespaces, and all routers the same history-store. During a rollout, complete it or undo it.",
			})
		}
	}
	return all
}
