package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/skein-mesh/skein/internal/checks"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

// Rules are the options that one process runs with.
type Rules struct {
	ID      string
	Service string // "edge", "router" or "presence"
	Version string
	Group   string    // of an edge
	Loaded  time.Time // when they last changed

	// These are as in [adminv1.Configuration]. Only the digests show that two secrets differ.
	Digests, Fixed, Values map[string]string
	ConnectInFile          string // of a router
}

// RulesOf returns the options that a process has reported. node may be nil.
func RulesOf(id, group string, node *adminv1.NodeInfo) Rules {
	c := node.GetConfiguration()
	r := Rules{
		ID: id, Service: node.GetService(), Version: node.GetVersion(), Group: group, Loaded: c.GetLoaded().AsTime(),
		Digests: c.GetRules(), Fixed: c.GetFixed(), Values: c.GetValues(),
	}
	if r.Service == "router" {
		r.ConnectInFile = c.GetConnectInFile()
	}
	return r
}

// addRules adds the rules of a process. One that has not responded has none.
func addRules(f *Fleet, id, group string, node *adminv1.NodeInfo) {
	if r := RulesOf(id, group, node); len(r.Digests) > 0 {
		f.Rules = append(f.Rules, r)
	}
}

// hasElements reports whether a list of mappings is not empty.
func (r Rules) hasElements(option string) bool {
	isElement := func(key string) bool { return strings.HasPrefix(key, option+"[") }
	return slices.ContainsFunc(slices.Collect(maps.Keys(r.Digests)), isElement)
}

// Comparison is the result for some processes with equal rules.
type Comparison struct {
	IDs     []string          `json:"nodes"`
	Keys    []string          `json:"keys"`              // in which they differ from the majority; may be empty
	Others  []string          `json:"others"`            // ids of the majorities for these keys
	Changes map[string]string `json:"changes,omitempty"` // the values of those keys, as [Contrast] describes them
}

// Compare finds the keys in which each process differs from most of the processes that should
// have the same value. If two values are equally common, the older one differs.
func Compare(rules []Rules) []Comparison {
	variants := variantsOf(rules)
	for _, key := range keysOf(variants) {
		peerGroups := map[string][]*variant{}
		for _, v := range variants {
			if name, ok := key.peerGroup(v.Rules); ok {
				peerGroups[name] = append(peerGroups[name], v)
			}
		}
		for _, peers := range peerGroups {
			vote(key, peers)
		}
	}

	all := make([]Comparison, len(variants))
	for i, v := range variants {
		slices.Sort(v.ids)
		all[i] = Comparison{v.ids, v.keys, slices.Sorted(maps.Keys(v.others)), v.changes}
	}
	return all
}

// variant stands for all processes with the same service, group and digests. A large fleet
// has only a few.
type variant struct {
	Rules // Loaded is the latest of the processes

	ids []string

	// [vote] fills these in, and they become the fields of a [Comparison].
	keys    []string
	others  map[string]bool
	changes map[string]string
}

func variantsOf(rules []Rules) []*variant {
	var all []*variant
	for _, r := range rules {
		i := slices.IndexFunc(all, func(v *variant) bool {
			sameKind := v.Service == r.Service && v.Group == r.Group
			return sameKind && v.ConnectInFile == r.ConnectInFile && maps.Equal(v.Digests, r.Digests)
		})
		if i < 0 {
			i = len(all)
			all = append(all, &variant{Rules: r, others: map[string]bool{}, changes: map[string]string{}})
		}

		all[i].ids = append(all[i].ids, r.ID)
		if r.Loaded.After(all[i].Loaded) {
			all[i].Loaded = r.Loaded
		}
		if all[i].Values == nil { // equal digests stand for equal values
			all[i].Values = r.Values
		}
	}
	return all
}

// vote compares variants that should agree on the key, and records it in those that lack the most common value.
func vote(key ruleKey, peers []*variant) {
	votes := map[string]int{}
	for _, v := range peers {
		votes[key.value(v.Rules)] += len(v.ids)
	}
	if len(votes) < 2 {
		return
	}

	byVotesThenAge := func(a, b *variant) int {
		return cmp.Or(cmp.Compare(votes[key.value(a.Rules)], votes[key.value(b.Rules)]), a.Loaded.Compare(b.Loaded))
	}
	majority := slices.MaxFunc(peers, byVotesThenAge).Rules
	common := key.value(majority)

	for _, v := range peers {
		if key.value(v.Rules) == common || slices.Contains(v.keys, key.element) { // a missing element explains its keys
			continue
		}

		v.keys = append(v.keys, key.text)
		if change := Contrast(key.text, []Rules{v.Rules}, []Rules{majority}); change != "" {
			v.changes[key.text] = change
		}
		for _, other := range peers {
			if key.value(other.Rules) == common {
				for _, id := range other.ids {
					v.others[id] = true
				}
			}
		}
	}
}

// ruleKey is a key of [Rules.Digests].
type ruleKey struct {
	text    string // namespaces["room:*"].history.size
	option  string // namespaces
	element string // namespaces["room:*"]; empty for a whole option
	field   string // history.size; empty for a whole option or element
}

// keysOf returns all keys in order. It omits a list whose elements have keys, because these are
// more precise, and their order has no meaning.
func keysOf(variants []*variant) []ruleKey {
	all := map[string]string{}
	for _, v := range variants {
		maps.Copy(all, v.Digests)
	}

	var keys []ruleKey
	lists := map[string]bool{}
	for _, text := range slices.Sorted(maps.Keys(all)) {
		key := ruleKey{text: text}
		key.option, _, _ = strings.Cut(text, "[")
		if end := strings.LastIndex(text, "]"); end >= 0 {
			key.element, key.field = text[:end+1], strings.TrimPrefix(text[end+1:], ".")
			lists[key.option] = true
		}
		keys = append(keys, key)
	}
	return slices.DeleteFunc(keys, func(k ruleKey) bool { return lists[k.text] })
}

// value returns what a process has for the key. Of an element, only its existence counts.
func (k ruleKey) value(r Rules) string {
	if k.text == k.element && r.Digests[k.text] != "" {
		return "exists"
	}
	return r.Digests[k.text]
}

// peerGroup returns a name that is equal for all processes that should have the same value for the key. The empty name
// stands for all services. It returns false if the process may have any value.
func (k ruleKey) peerGroup(r Rules) (string, bool) {
	hasElement := r.Digests[k.element] != ""
	perProcess := slices.Contains([]string{"log_level", "watch_config", "group", "capacity", "max_connections"}, k.option)
	usedByBoth := k.field == "handler" || strings.HasPrefix(k.field, "history.")
	needsElement := k.field != "" || k.option == "mounts"
	switch {
	case r.Digests[k.option] == "": // another service or version
		return "", false
	case perProcess, strings.HasPrefix(k.option, "trace_"):
		return "", false // operators set them for single processes
	case k.option == "namespaces" && usedByBoth: // edges and routers both use them
		return "", true
	case !hasElement && needsElement: // edges may serve different mounts
		return "", false
	case k.option == "namespaces": // all groups share the topics, so a topic is only as private as on the most open edge
		return r.Service, true
	}
	return r.Service + " " + r.Group, true
}

// mixedRules finds processes whose reloadable options differ from those of the others, and says what the
// weaker ones allow.
func mixedRules(f Fleet) []Finding {
	const meaning = "What a client or a backend may do depends on the process that it reaches. After a change, this is " +
		"normal until all processes have reloaded, which takes up to two minutes in Kubernetes."

	var all []Finding
	weak := weaknesses(variantsOf(f.Rules))
	for _, c := range Compare(f.Rules) {
		if len(c.Keys) == 0 {
			continue
		}

		var allowed strings.Builder
		allowed.WriteString(c.values())
		weak = slices.DeleteFunc(weak, func(w weakness) bool {
			if w.involves(c) {
				allowed.WriteString(w.sentence())
			}
			return w.involves(c)
		})
		all = append(all, newFinding(
			checks.MixedRules, strings.Join(c.IDs, ", "), c.String(), allowed.String()+meaning,
			"Give these processes the same file and secrets, and run skein config reload. An option in a flag or a variable changes only with a restart.",
		))
	}

	for _, w := range weak {
		all = append(all, w.finding())
	}
	return all
}

// String describes a difference in one line.
func (c Comparison) String() string {
	return fmt.Sprintf("the rules of %s differ from those of %s: %s", some(c.IDs, 10), some(c.Others, 3), some(c.Keys, 10))
}

// values returns a sentence with the differing values and a space, or "" if they are secret or unknown.
func (c Comparison) values() string {
	var all []string
	for _, key := range slices.Sorted(maps.Keys(c.Changes)) {
		all = append(all, key+": "+c.Changes[key])
	}
	if len(all) == 0 {
		return ""
	}
	return "The values are " + some(all, 10) + ". "
}

// some lists the first names.
func some(names []string, limit int) string {
	if len(names) <= limit {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:limit], ", "), len(names)-limit)
}
