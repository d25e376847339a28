package conf

import (
	"regexp"
	"slices"
	"strings"
)

// callTimeout is the variable of skein --timeout. It is no alias of idle-timeout, because
// a value that suits a call would disconnect all idle clients.
const callTimeout = "SKEIN_TIMEOUT"

// foreignVariable matches the variables of the skein command and of backends, and those
// that Kubernetes sets for a Service whose name begins with skein.
var foreignVariable = regexp.MustCompile(`^SKEIN_(PRESENCE|OUTPUT|API_KEY_FILE|DATABASE|NOTIFY_DATABASE|POLL)$|_SERVICE_(HOST|PORT)|_PORT(_\d+_\w+)?$`)

// lookup returns the variable that sets an option, and its value; "" if there is none.
func (s Source) lookup(option string) (variable, value string) {
	for _, name := range allNames(option) {
		variable = envName(name)
		if value = s.Getenv(variable); value != "" && (name == option || variable != callTimeout) {
			return variable, value
		}
	}
	return "", ""
}

// unknownVariables returns a warning for each variable SKEIN_* that no service reads. It
// is no error, because other programs share the environment.
func (s Source) unknownVariables(opts []*option) []Warning {
	var own, current, known []string
	for _, o := range opts {
		own = append(own, o.name)
	}
	for _, option := range slices.Concat(own, otherOptions(opts), []string{configFlag}) {
		current = append(current, strings.TrimPrefix(envName(option), envPrefix))
		for _, name := range allNames(option) {
			known = append(known, envName(name))
		}
	}
	var warnings []Warning
	for _, entry := range slices.Sorted(slices.Values(s.Environ)) {
		variable, value, _ := strings.Cut(entry, "=")
		name, ours := strings.CutPrefix(strings.ToUpper(variable), envPrefix)
		meant := map[string]string{"SKEIN_ROUTER": "routers", "SKEIN_API_KEY": "api-keys", callTimeout: "idle-timeout"}[variable]
		switch {
		case !ours || value == "":
		case meant != "":
			if _, given := s.lookup(meant); given == "" && slices.Contains(own, meant) && (!s.Alone || variable == callTimeout) {
				warnings = append(warnings, Warning{
					Option: variable, Text: "applies only to the calls of the skein command", Fix: "For this service, set " + envName(meant) + ".", Minor: true,
				})
			}
		case !slices.Contains(known, variable) && !foreignVariable.MatchString(variable):
			similar := suggest(envPrefix, name, current)
			warnings = append(warnings, Warning{
				Option: variable, Text: "unknown variable" + similar, Fix: "Correct its name, or remove it.", Minor: similar == "",
			})
		}
	}
	return warnings
}
