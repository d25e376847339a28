package telemetry

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/skein-mesh/skein/internal/conf"
)

// The signals, as the variables of OpenTelemetry name them.
const (
	traces  = "TRACES"
	metrics = "METRICS"
)

// target is where one signal goes. The zero value exports nothing.
type target struct {
	url  string
	http bool // otherwise gRPC
}

func (t target) plaintext() bool { return !strings.HasPrefix(t.url, "https:") }

func (t target) unix() bool { return strings.HasPrefix(t.url, "unix:") }

// environment combines the options with those variables of OpenTelemetry that its SDK leaves
// to the program. As the specification requires, an invalid variable only causes a warning.
type environment struct {
	traces, metrics target
	ratio           float64
	ignoresParent   bool // the sampler decides by the trace id alone
	queueSize       int  // in spans; 0 for the default
	batchSize       int  // likewise
	warnings        []conf.Warning
}

// Warnings returns the variables of OpenTelemetry that have no effect.
func (c Config) Warnings() []conf.Warning { return readEnvironment(c).warnings }

// EffectiveTraceRatio returns TraceRatio, or the ratio of OTEL_TRACES_SAMPLER if that applies.
func (c Config) EffectiveTraceRatio() float64 { return readEnvironment(c).ratio }

func readEnvironment(cfg Config) *environment {
	e := &environment{ratio: cfg.TraceRatio}
	disabled := e.choice("OTEL_SDK_DISABLED", "true", "false") == "true"
	switch {
	case !disabled:
		e.metrics = e.target(metrics, "")
	case cfg.OTLPEndpoint == "":
		return e
	default: // the option turns the traces on again, but not the metrics
		e.overridden("OTEL_SDK_DISABLED", "otlp-endpoint")
	}

	e.traces = e.target(traces, cfg.OTLPEndpoint)
	e.list("OTEL_LOGS_EXPORTER", "none", "console")
	e.list("OTEL_PROPAGATORS", "tracecontext")
	e.checkOtherEndpoints()

	e.readSampler(cfg)
	e.queueSize = e.spans("OTEL_BSP_MAX_QUEUE_SIZE")
	e.batchSize = e.spans("OTEL_BSP_MAX_EXPORT_BATCH_SIZE")
	return e
}

func (e *environment) warn(name, text, fix string) {
	e.warnings = append(e.warnings, conf.Warning{Option: name, Text: text, Fix: fix})
}

// overridden reports a variable that loses against an option.
func (e *environment) overridden(name, option string) {
	e.warnings = append(e.warnings, conf.Warning{
		Option: name, Text: "has no effect on traces, because " + option + " is set", Fix: "Remove one of them.", Minor: true,
	})
}

// list returns the supported items of a variable. Platforms set such lists for all programs, so
// other items are no finding of skein doctor.
func (e *environment) list(name string, supported ...string) []string {
	var items []string
	for item := range strings.FieldsSeq(strings.ReplaceAll(strings.ToLower(os.Getenv(name)), ",", " ")) {
		if slices.Contains(supported, item) {
			items = append(items, item)
			continue
		}
		e.warnings = append(e.warnings, conf.Warning{
			Option: name, Text: fmt.Sprintf("%q is not supported, and is ignored", item), Fix: "Use " + strings.Join(supported, " or ") + ".", Minor: true,
		})
	}
	return items
}

// choice returns a variable if its value is supported, and otherwise "".
func (e *environment) choice(name string, supported ...string) string {
	return cmp.Or(e.list(name, supported...)...)
}

// otlpVariable returns the name of the variable for one signal if it is set, or else the general name.
func otlpVariable(signal, setting string) (name string, specific bool) {
	name = "OTEL_EXPORTER_OTLP_" + signal + "_" + setting
	if os.Getenv(name) != "" {
		return name, true
	}
	return "OTEL_EXPORTER_OTLP_" + setting, false
}

// otlpChoice is [environment.choice] for the variable of one signal, or else for the general one.
func (e *environment) otlpChoice(signal, setting string, supported ...string) string {
	value := e.choice("OTEL_EXPORTER_OTLP_"+signal+"_"+setting, supported...)
	if value != "" {
		return value
	}
	return e.choice("OTEL_EXPORTER_OTLP_"+setting, supported...)
}

// protocol returns "grpc", "http/protobuf" or "".
func (e *environment) protocol(signal string) string {
	protocol := e.otlpChoice(signal, "PROTOCOL", "grpc", "http/protobuf", "http/json")
	if protocol != "http/json" {
		return protocol
	}

	name, _ := otlpVariable(signal, "PROTOCOL")
	e.warnings = append(e.warnings, conf.Warning{
		Option: name, Text: `"http/json" is not supported, so http/protobuf is used`, Fix: "Use grpc or http/protobuf.", Minor: true,
	})
	return "http/protobuf"
}

// checkPlaintext reports certificates for an HTTP target without TLS.
func (e *environment) checkPlaintext(signal string, to target) {
	for _, setting := range []string{"CERTIFICATE", "CLIENT_CERTIFICATE"} {
		if name, _ := otlpVariable(signal, setting); to.http && to.plaintext() && os.Getenv(name) != "" {
			e.warn(name, "has no effect, because the endpoint does not use TLS", "Use an https:// endpoint, or remove the variable.")
		}
	}
}

var (
	anyEndpoint   = regexp.MustCompile(`^(OTEL|OTLP)_\w*(ENDPOINT|URL|AGENT_HOST)$|^JAEGER_(ENDPOINT|AGENT_HOST)$`)
	knownEndpoint = regexp.MustCompile(`^OTEL_EXPORTER_OTLP_(TRACES_)?ENDPOINT$|METRIC|LOG|PROFILE|PROMETHEUS|OPAMP`)

	// backendEndpoint matches the variables that a backend in the same environment may read.
	backendEndpoint = regexp.MustCompile(`^(OTLP|JAEGER|OTEL_EXPORTER_(ZIPKIN|JAEGER))_`)
)

// checkOtherEndpoints reports the variables that seem to name a collector, if no variable that Skein reads does.
func (e *environment) checkOtherEndpoints() {
	if e.traces.url != "" || strings.Contains(strings.ToLower(os.Getenv("OTEL_TRACES_EXPORTER")), "none") {
		return
	}

	for _, entry := range slices.Sorted(slices.Values(os.Environ())) {
		name, value, _ := strings.Cut(entry, "=")
		if value != "" && anyEndpoint.MatchString(name) && !knownEndpoint.MatchString(name) {
			e.warnings = append(e.warnings, conf.Warning{
				Option: name, Text: "is not read, so no traces are exported",
				Fix: "Set OTEL_EXPORTER_OTLP_ENDPOINT, such as http://collector:4317; " +
					"Jaeger takes OTLP at that port too. If you want no traces, set OTEL_TRACES_EXPORTER=none.",
				Minor: backendEndpoint.MatchString(name),
			})
		}
	}
}

// target returns the target of a signal. option takes precedence over the variables.
func (e *environment) target(signal, option string) target {
	exporters := "OTEL_" + signal + "_EXPORTER"
	supported := []string{"otlp", "none"}
	if signal == metrics {
		supported = append(supported, "prometheus")
	}
	selected := e.list(exporters, supported...)
	otlpSelected := slices.Contains(selected, "otlp")

	protocol := e.protocol(signal)
	insecure := e.otlpChoice(signal, "INSECURE", "true", "false") == "true"
	name, pathIsFinal := otlpVariable(signal, "ENDPOINT") // only the general endpoint gets a path such as /v1/traces
	endpoint := strings.TrimSpace(os.Getenv(name))

	// An endpoint alone turns the export on, unless the variable for exporters selects only other ones.
	needsOTLPSelected := endpoint == "" || len(selected) > 0
	switch {
	case option != "":
		endpoint, pathIsFinal = option, strings.HasSuffix(option, "/v1/traces")
	case !otlpSelected && needsOTLPSelected:
		return target{}
	case endpoint == "" && protocol == "grpc":
		endpoint = "http://localhost:4317"
	case endpoint == "":
		endpoint = "http://localhost:4318"
	}

	u, err := parseEndpoint(endpoint, insecure)
	if err != nil {
		e.warn(name, err.Error()+", so nothing is exported to it", "Correct the address.")
		return target{}
	}
	if u.Scheme == "unix" {
		return target{url: endpoint}
	}

	// gRPC is the default, so only an address that is clearly for HTTP selects that.
	http := protocol == "http/protobuf"
	if protocol == "" {
		hasHTTPPath := u.Port() != "4317" && len(u.Path) > 1
		http = u.Port() == "4318" || hasHTTPPath
	}
	if http && !pathIsFinal {
		u = u.JoinPath("v1", strings.ToLower(signal))
	}

	to := target{url: u.String(), http: http}
	e.checkPlaintext(signal, to)
	return to
}

// parseEndpoint accepts a URL, or host:port, which uses TLS unless insecure is set. Of the targets
// of gRPC, it accepts dns:///host:port, which means the same, and unix:///path.
func parseEndpoint(endpoint string, insecure bool) (*url.URL, error) {
	endpoint = strings.TrimPrefix(endpoint, "dns:///")
	switch {
	case strings.Contains(endpoint, "://"):
	case insecure:
		endpoint = "http://" + endpoint
	default:
		endpoint = "https://" + endpoint
	}

	u, err := url.Parse(endpoint)
	isSocket := err == nil && u.Scheme == "unix" && u.Path != ""
	hasHost := err == nil && u.Scheme != "dns" && u.Hostname() != ""
	if !isSocket && !hasHost {
		return nil, errors.New("is neither a URL, such as http://collector:4317, nor host:port")
	}
	return u, nil
}

// spans returns the number of spans in a variable, or 0.
func (e *environment) spans(name string) int {
	text := strings.TrimSpace(os.Getenv(name))
	if size, err := strconv.Atoi(text); err == nil && size > 0 {
		return size
	}
	if text != "" {
		e.warn(name, fmt.Sprintf("%q is not a positive number, and is ignored", text), "Write a number of spans.")
	}
	return 0
}

func (e *environment) readSampler(cfg Config) {
	const name, argument = "OTEL_TRACES_SAMPLER", "OTEL_TRACES_SAMPLER_ARG"
	sampler, parentBased := strings.CutPrefix(e.choice(name,
		"parentbased_traceidratio", "parentbased_always_on", "parentbased_always_off", "traceidratio", "always_on", "always_off"), "parentbased_")
	byOption := cfg.TraceRatioSet || cfg.TraceRatio != Default().TraceRatio

	if sampler == "" {
		if os.Getenv(argument) != "" && os.Getenv(name) == "" && !byOption && e.traces.url != "" {
			e.warn(argument, fmt.Sprintf("has no effect without %s, so the ratio is %v", name, e.ratio),
				"Also set "+name+"=parentbased_traceidratio.")
		}
		return
	}
	if byOption {
		e.overridden(name, "trace-ratio")
		return
	}

	e.ratio, e.ignoresParent = 1, !parentBased
	switch text := strings.TrimSpace(os.Getenv(argument)); {
	case sampler == "always_off":
		e.ratio = 0
	case sampler == "traceidratio" && text != "":
		if ratio, err := strconv.ParseFloat(text, 64); err == nil && ratio >= 0 && ratio <= 1 {
			e.ratio = ratio
		} else {
			e.warn(argument, fmt.Sprintf("%q is not a number from 0 to 1, so all traces are recorded", text), "Write a share such as 0.01.")
		}
	}

	if e.ignoresParent && len(cfg.TraceTopics) > 0 {
		e.warn("trace-topics", "has no effect with "+name+"="+sampler, "Use parentbased_"+sampler+".")
	}
}
