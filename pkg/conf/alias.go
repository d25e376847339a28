package conf

import "strings"

// formerNames has the earlier name of each renamed option. It still works as a flag, a
// variable and a key, but help and the reference omit it.
var formerNames = map[string]string{ //nolint:gochecknoglobals // a constant table
	"buffer-bytes":         "hold-bytes",
	"drain-cooldown":       "settle",
	"idle-timeout":         "timeout",
	"join-rejection-delay": "join-refusal-delay",
	"max-pending-pushes":   "max-unanswered",
	"min-move-share":       "least-share",
	"min-moves":            "least-moves",
	"move-spread":          "move-budget",
	"reconnect-wait":       "return-wait",
	"rejection-delay":      "refuse-slowly-by",
	"rejection-limit":      "refuse-slowly-after",
	"rejection-window":     "refuse-slowly-within",
	"weight-wait":          "steer-wait",

	// In a namespace, these keys were not nested: presence_key is now presence.key.
	"presence-key":        "presence-key",
	"presence-max-listed": "presence-max-listed",
	"presence-meta":       "presence-meta",

	// skein bench
	"cooldown":     "settle",
	"list-timeout": "patience",
	"users":        "people",
}

// onlyForPreviousRelease reports whether an option is accepted and ignored, because a process of 0.14.0 that shares the
// file or the variables needs it. Without filter_params, that process would log the values that it has hidden.
func onlyForPreviousRelease(name string) bool { return snake(strings.ToLower(name)) == "filter_params" }

// allNames returns the name of an option, followed by its former name if it has one.
func allNames(name string) []string {
	if former, ok := formerNames[name]; ok {
		return []string{name, former}
	}
	return []string{name}
}
