package doctor

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/internal/failure"
)

// sharedOption says what it means that processes differ in an option that they report by its value.
type sharedOption struct {
	meaning, do string
	harmless    bool // an application may not notice it, so it is only a note
}

// sharedOptionNamed finds an option by the first word of its name.
func sharedOptionNamed(name string) sharedOption {
	switch word, _, _ := strings.Cut(name, " "); word {
	case "site":
		return sharedOption{
			meaning: "Other sites miss the messages or the users of some topics, or receive them twice.",
			do:      "Give all routers and presence instances of a site the same site, and set bridge with it.",
		}
	case "redis-fleet":
		return sharedOption{
			meaning: "They use different keys and channels in Redis, so histories end when a topic moves, and sites miss messages.",
			do:      "Give all routers and presence instances the same redis-fleet.",
		}
	case failure.OptionName:
		return sharedOption{"That is safe, but the fleet tolerates only the pauses that the shortest value allows.",
			"Give all processes the same failure_timeout.", true}
	case "history-wait":
		return sharedOption{"Whether a message survives a failover of Redis depends on its topic.",
			"Give all routers the same history-wait.", true}
	case "supabase":
		return sharedOption{"Supabase channels are rejected, or lack their history or handler, at the processes without it.",
			"Set supabase for all edges and routers.", true}
	case "longpoll-binary":
		return sharedOption{"The format of a binary message depends on the edge that receives the poll.",
			"Give all edges the same longpoll-binary.", true}
	case "longpoll-window":
		return sharedOption{"A poll can fail if an edge with a shorter window passes it to the edge of its session.",
			"Give all edges the same longpoll-window.", true}
	}
	return sharedOption{
		meaning: "Clients that resume have to reload when a topic moves between these routers, and cannot resume where it has no history.",
		do:      "Give all routers and edges the same namespaces, and all routers the same history-store. During a rollout, complete it or undo it.",
	}
}

// options finds options that must be equal in the fleet, but are not.
func options(f Fleet) []Finding {
	var all []Finding
	for _, name := range slices.Sorted(maps.Keys(f.Options)) {
		describe := func(value string) string { return strconv.Quote(value) + " on " }
		text := differences(f.Options[name], describe)
		if text == "" {
			continue
		}

		about := sharedOptionNamed(name)
		check := checks.MixedOptions
		withoutPresence := maps.Clone(f.Options[name]) // An application may have no presence lists.
		for _, p := range f.Presence {
			delete(withoutPresence, p.ID)
		}
		if about.harmless || differences(withoutPresence, describe) == "" {
			check = checks.UnevenOptions
		}

		all = append(all, newFinding(check, name, "processes differ in "+name+": "+text, about.meaning, about.do))
	}
	return all
}

// betweenServices has the reloadable options that edges and routers both use, each for its own part. [Compare]
// compares them only within a service, because an application may need only one of the parts.
var betweenServices = map[string]string{ //nolint:gochecknoglobals // a constant table
	"tenant_claim":   "Tenants take turns only in the queues of one of the two services.",
	"events_handler": "Edges report users and topics only if they have it, and only routers call it.",
	"skip_history":   "Edges apply it to the pushes of clients, and routers to the messages of backends.",
	"latest_events":  "Edges apply it to the pushes of clients, and routers to the messages of backends.",
	"timeout":        "A call of the handler ends at the shorter of the two timeouts.",
}

// services finds the options of betweenServices for which no edge has the value of any router.
func services(f Fleet) []Finding {
	variants := variantsOf(f.Rules)
	var all []Finding
	for _, key := range keysOf(variants) {
		meaning := betweenServices[key.text]
		if key.option == "namespaces" {
			meaning = betweenServices[key.field]
		}
		if meaning == "" {
			continue
		}

		values := map[string][]string{}
		for _, v := range variants {
			if v.Digests[key.option] != "" {
				values[v.Service] = append(values[v.Service], key.value(v.Rules))
			}
		}

		edges, routers := values["edge"], values["router"]
		agree := slices.ContainsFunc(edges, func(value string) bool { return slices.Contains(routers, value) })
		if !agree && len(edges) > 0 && len(routers) > 0 {
			all = append(all, newFinding(
				checks.UnevenOptions, key.text, "edges and routers differ in "+key.text, meaning,
				"Give edges and routers the same value, usually with the same file.",
			))
		}
	}
	return all
}
