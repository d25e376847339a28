package conf

import (
	"cmp"
	"reflect"
	"regexp"
	"slices"
	"strings"
)

// callTimeout is the variable of skein --timeout. It does not set idle-timeout, because
// a value that suits a call would disconnect all idle clients.
const callTimeout = "SKEIN_TIMEOUT"

// foreignVariable matches the variables of the skein command and of backends, and those
// that Kubernetes sets for a Service whose name begins with skein.
var foreignVariable = regexp.MustCompile(`^SKEIN_(URLS|PRESENCE|OUTPUT|API_KEY_FILE|DATABASE|NOTIFY_DATABASE|POLL)$|_SERVICE_(HOST|PORT)|_PORT(_\d+_\w+)?$`)

// lookup returns the variable that sets an option, and its value; "" if there is none.
func (s Source) lookup(option string) (variable, value string) {
	value = s.Getenv(envName(option))
	if value == "" {
		return "", ""
	}
	return envName(option), value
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
		known = append(known, envName(option))
	}

	var warnings []Warning
	for _, entry := range slices.Sorted(slices.Values(s.Environ)) {
		variable, value, _ := strings.Cut(entry, "=")
		name, ours := strings.CutPrefix(strings.ToUpper(variable), envPrefix)
		meant := map[string]string{"SKEIN_ROUTER": "routers", "SKEIN_API_KEY": "api-keys", callTimeout: "idle-timeout"}[variable]
		switch {
		case value == "":
		case !ours:
			warnings = append(warnings, misspelledOTel(variable)...)
		case meant != "":
			_, given := s.lookup(meant)
			missing := given == "" && slices.Contains(own, meant)
			misleading := !s.Alone || variable == callTimeout
			if missing && misleading {
				warnings = append(warnings, Warning{
					Option: variable, Text: "applies only to the calls of the skein command", Fix: "For this service, set " + envName(meant) + ".", Minor: true,
				})
			}
		case !slices.Contains(known, variable) && !foreignVariable.MatchString(variable):
			similar := cmp.Or(suggest(envPrefix, name, current), s.withoutService(name, own))
			fix := cmp.Or(usualNames[name], "Correct its name, or remove it.")
			warnings = append(warnings, Warning{
				Option: variable, Text: "unknown variable" + similar, Fix: fix, Minor: similar == "",
			})
		}
	}
	return warnings
}

// usualNames explains the names that other servers have for some options. They are no findings, because a backend
// or the file may read such a variable.
var usualNames = map[string]string{ //nolint:gochecknoglobals,gosec // a constant table of names, without secrets
	"TOKEN_SECRET": "SKEIN_TOKEN_SECRETS names the file with the secret of tokens.",
	"JWT_SECRET":   "SKEIN_TOKEN_SECRETS names the file with the secret of tokens.",
	"REDIS":        "SKEIN_HISTORY_STORE takes the URL of Redis.",
	"REDIS_URL":    "SKEIN_HISTORY_STORE takes the URL of Redis.",
	"VALKEY_URL":   "SKEIN_HISTORY_STORE takes the URL of Valkey.",
	"SEEDS":        "SKEIN_JOIN takes the gossip addresses of members.",
	"PEERS":        "SKEIN_JOIN takes the gossip addresses of members.",
}

// withoutService is [suggest] for a name such as EDGE_CONNECT at an edge that lacks the variable of that option.
// It leaves out addresses, because callers name their variables for them in that way.
func (s Source) withoutService(name string, own []string) string {
	rest, found := strings.CutPrefix(envPrefix+name, strings.ToUpper(snake(s.Name))+"_")
	option := strings.ReplaceAll(strings.ToLower(rest), "_", "-")
	if !found || !slices.Contains(own, option) || matches("id http grpc admin dashboard*", option) {
		return ""
	}

	if variable, _ := s.lookup(option); variable != "" {
		return ""
	}
	return " (did you mean " + envName(option) + "?)"
}

// otelVariables are those that decide whether traces arrive. No other variable of OpenTelemetry resembles them.
const otelVariables = `OTEL_EXPORTER_OTLP_ENDPOINT OTEL_EXPORTER_OTLP_PROTOCOL OTEL_EXPORTER_OTLP_HEADERS
	OTEL_EXPORTER_OTLP_INSECURE OTEL_EXPORTER_OTLP_CERTIFICATE OTEL_EXPORTER_OTLP_TRACES_ENDPOINT
	OTEL_EXPORTER_OTLP_TRACES_PROTOCOL OTEL_EXPORTER_OTLP_TRACES_HEADERS OTEL_TRACES_SAMPLER OTEL_TRACES_SAMPLER_ARG
	OTEL_TRACES_EXPORTER OTEL_METRICS_EXPORTER OTEL_SERVICE_NAME OTEL_RESOURCE_ATTRIBUTES OTEL_SDK_DISABLED`

// misspelledOTel returns a warning if a variable is nearly one of otelVariables.
func misspelledOTel(variable string) []Warning {
	const maxEdits = 2
	for meant := range strings.FieldsSeq(otelVariables) {
		if variable != meant && distance(strings.ToUpper(variable), meant) <= maxEdits {
			text := "unknown variable (did you mean " + meant + "?)"
			return []Warning{{Option: variable, Text: text, Fix: "Correct its name, or remove it."}}
		}
	}
	return nil
}

// strayCharacters returns a warning for each variable whose value has quotes or spaces around it. A shell removes
// them, but docker run --env-file and the lists of Compose do not.
func (s Source) strayCharacters(opts []*option) []Warning {
	var warnings []Warning
	for _, o := range opts {
		variable, value := s.lookup(o.name)
		bare := strings.TrimSpace(value)
		quoted := len(bare) > 1 && strings.ContainsAny(bare[:1], `"'`) && bare[0] == bare[len(bare)-1]
		switch {
		case quoted:
			warnings = append(warnings, Warning{
				Option: variable, Text: "has quotes around it, which are part of the value", Fix: "Remove the quotes.",
			})
		case bare != value && o.field.Kind() == reflect.String && unmarshaler(o.field) == nil && o.tag.Get("secret") == "":
			warnings = append(warnings, Warning{
				Option: variable, Text: "begins or ends with a space or a line break", Fix: "Remove it.",
			})
		}
	}
	return warnings
}
