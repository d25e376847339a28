package doctor

import (
	"maps"
	"slices"
	"strings"

	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/internal/namespace"
)

// weakness is what some processes allow and others do not.
type weakness struct {
	ids     []string
	allows  string
	omitted bool // they are edges with the built-in namespaces, and their routers have rules
}

// weaknesses compares each process with the others. One that reports no values allows nothing, and restricts nothing.
func weaknesses(variants []*variant) []weakness {
	rules := make([]namespace.Rules, len(variants))
	for i, v := range variants {
		rules[i] = namespace.ReadRules(v.Values, v.ConnectInFile)
	}

	found := map[string]weakness{}
	for i, v := range variants {
		allowed, restricted := namespace.Allowances{}, false
		for j, other := range variants {
			switch {
			case i == j, v.Service != "edge":
			case other.Service == "edge":
				allowed.AddEdge(rules[i], rules[j])
				if sameTokenKeys(v.Rules, other.Rules) { // groups with different keys have different clients
					allowed.AddTokens(rules[i], rules[j])
				}
			case other.Service == "router":
				allowed.AddRouter(rules[i], rules[j])
				restricted = restricted || rules[j].Restricts()
			}
			if i != j && v.Service == other.Service && v.Group == other.Group {
				allowed.AddOptions(rules[i], rules[j])
			}
		}

		if text := allowed.String(); text != "" {
			omitted := restricted && rules[i].BuiltIn()
			found[text] = weakness{slices.Concat(found[text].ids, v.ids), text, omitted}
		}
	}

	var all []weakness
	for _, text := range slices.Sorted(maps.Keys(found)) {
		slices.Sort(found[text].ids)
		all = append(all, found[text])
	}
	return all
}

func sameTokenKeys(a, b Rules) bool {
	differs := func(key string) bool { return a.Digests[key] != b.Digests[key] }
	return !slices.ContainsFunc([]string{"token_secrets", "token_keys", "token_jwks"}, differs)
}

// involves reports whether a process of w is on either side of a difference.
func (w weakness) involves(c Comparison) bool {
	return slices.ContainsFunc(slices.Concat(c.IDs, c.Others), func(id string) bool { return slices.Contains(w.ids, id) })
}

func (w weakness) sentence() string { return "At " + some(w.ids, 10) + ", " + w.allows + ". " }

// finding describes a weakness that no [checks.MixedRules] explains. Only an omission is certainly a mistake: edges
// may have another list than their routers, and a group may have other clients.
func (w weakness) finding() Finding {
	check := checks.WeakerRules
	if w.omitted {
		check = checks.MixedRules
	}
	return newFinding(
		check, strings.Join(w.ids, ", "), "other processes have stricter rules: at "+some(w.ids, 10)+", "+w.allows,
		"Only edges enforce these rules, and they share all topics. So a topic is only as private as at the weakest edge.",
		"Unless you intend that, give all edges and routers the same namespaces, and all edges the same connect.",
	)
}
