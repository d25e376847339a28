package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/internal/conf"
)

// longestValue is the number of characters of a value that a sentence quotes.
const longestValue = 100

// Contrast describes the values that some processes have for a key beside those of others, such as "1KiB instead of
// 1MiB". It returns only the former if the others report no values, and "" if the values do not show the difference,
// as for a secret.
func Contrast(key string, own, others []Rules) string {
	ours, theirs := valuesAt(key, own), valuesAt(key, others)
	switch {
	case ours == "" || ours == theirs:
		return ""
	case theirs == "":
		return ours
	default:
		return ours + " instead of " + theirs
	}
}

// valuesAt lists the distinct values of the processes that report any.
func valuesAt(key string, processes []Rules) string {
	values := map[string]bool{}
	for _, r := range processes {
		if r.Values != nil {
			values[quoted(r.Values[key])] = true
		}
	}
	return strings.Join(slices.Sorted(maps.Keys(values)), " or ")
}

func quoted(value string) string {
	if start := fmt.Sprintf("%.*s", longestValue, value); start != value {
		return start + "…"
	}
	return cmp.Or(value, "unset")
}

// IsOwn reports whether an option names a process, its group or its addresses, and so is meant to differ.
func IsOwn(key string) bool {
	return slices.Contains([]string{
		"id", "config", "group", "revision", "listen", "admin", "agent", "advertise",
		"grpc", "grpc_advertise", "gossip", "gossip_advertise", "http",
	}, key)
}

// dependsOnTheMachine reports whether an option is for the place where a process runs, or for the files that it has.
func dependsOnTheMachine(key string) bool {
	hasPrefix := func(prefix string) bool { return strings.HasPrefix(key, prefix) }
	return slices.Contains([]string{"join", "routers", "loops", "allowed_hosts", "otlp_endpoint"}, key) ||
		slices.ContainsFunc([]string{"tls_", "public_tls_", "dashboard"}, hasPrefix)
}

// unevenValues finds the options that need a restart, and differ between processes with the same job. It compares only
// processes of one release, because defaults change.
func unevenValues(f Fleet) []Finding {
	shared := map[string]bool{} // [options] compares these
	for name := range f.Options {
		word, _, _ := strings.Cut(name, " ")
		shared[strings.ReplaceAll(word, "-", "_")] = true
	}

	type option struct{ key, service, group, version string }
	values := map[option]map[string]string{} // by the id of the process
	for _, r := range f.Rules {
		for key, digest := range r.Fixed {
			value, reported := r.Values[key]
			if !reported || shared[key] || IsOwn(key) || dependsOnTheMachine(key) {
				continue
			}

			if conf.HidesPart(value) {
				value += " with the digest " + digest
			}

			o := option{key, r.Service, r.Group, r.Version}
			if values[o] == nil {
				values[o] = map[string]string{}
			}
			values[o][r.ID] = value
		}
	}

	var all []Finding
	for o, byID := range values {
		text := differences(byID, func(value string) string { return quoted(value) + " on " })
		if text == "" {
			continue
		}

		subject := strings.TrimSpace(o.service + " " + o.key + " " + o.group)
		all = append(all, newFinding(
			checks.UnevenOptions, subject, "processes differ in "+o.key+": "+text,
			"They have the same job, but behave differently. That is normal during a rolling restart.",
			"Unless you intend that, restart them with the same value.",
		))
	}

	slices.SortFunc(all, func(a, b Finding) int { return cmp.Compare(a.Text, b.Text) })
	return all
}
