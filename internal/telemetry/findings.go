package telemetry

import (
	"net/url"
	"os"
	"regexp"
	"strings"
	"unicode"

	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/internal/conf"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

// maxQuote is the maximum size of a collector's error in a finding. It can contain a whole web page.
const maxQuote = 400

const exportAdvice = "Check that the collector runs, and that this process reaches the endpoint. Collectors take gRPC " +
	"at port 4317, and HTTP at port 4318."

// Findings describes the spans and metrics that do not reach their collector. It does not block.
func (t *Telemetry) Findings() []*adminv1.Finding {
	if err := t.spans.to.problem(); err != nil { // the other losses probably have the same cause
		endpoint := t.spans.to.target.endpoint()
		return checks.SpansLost.Findings(checks.Details{
			Subject: endpoint, Text: "spans cannot be exported to " + endpoint + ": " + quote(err),
			Meaning: checks.SpansLostMeaning,
			Advice:  exportAdvice + " To export no traces, set OTEL_TRACES_EXPORTER=none.",
		})
	}

	var all []*adminv1.Finding
	if t.spans.overflows() {
		all = append(all, checks.TelemetryIncomplete.Finding(checks.Details{
			Subject: checks.SpanQueue, Text: "spans are dropped, because they end faster than the collector takes them",
			Meaning: checks.SpansLostMeaning,
			Advice:  "Check the load of the collector, record fewer traces, or raise OTEL_BSP_MAX_QUEUE_SIZE.",
		}))
	}

	if err := t.metricCollector.problem(); err != nil && !onlyForTraces(err) {
		endpoint := t.metricCollector.target.endpoint()
		all = append(all, checks.TelemetryIncomplete.Finding(checks.Details{
			Subject: endpoint, Text: "metrics cannot be exported to " + endpoint + ": " + quote(err),
			Meaning: "The collector lacks these metrics. /metrics still has them, and clients are not affected.",
			Advice:  exportAdvice + " To export no metrics, set OTEL_METRICS_EXPORTER=none.",
		}))
	}
	return all
}

// onlyForTraces reports whether a collector takes no metrics, like Jaeger, and nobody has asked for them by name.
func onlyForTraces(err error) bool {
	_, specific := otlpVariable(metrics, "ENDPOINT")
	unsupported := strings.Contains(err.Error(), ": 404 ") || strings.Contains(err.Error(), "code = Unimplemented")
	return unsupported && !specific && os.Getenv("OTEL_METRICS_EXPORTER") == ""
}

// quote returns an error as one short line without the credentials of URLs.
func quote(err error) string {
	words := strings.FieldsFunc(strings.ToValidUTF8(err.Error(), " "), func(r rune) bool {
		return unicode.IsSpace(r) || !unicode.IsPrint(r)
	})
	return cut(withoutPathKeys(conf.RedactForTraces(strings.Join(words, " "))), maxQuote)
}

var (
	urlWithPath = regexp.MustCompile(`(https?://[^/\s"]+)(/[^\s"]*)`)
	longSegment = regexp.MustCompile(`[^/]{20,}`)
)

// withoutPathKeys hides the long segments in the paths of URLs, because some vendors put the API key there.
func withoutPathKeys(text string) string {
	return urlWithPath.ReplaceAllStringFunc(text, func(address string) string {
		parts := urlWithPath.FindStringSubmatch(address)
		return parts[1] + longSegment.ReplaceAllString(parts[2], "(secret)")
	})
}

// endpoint returns those parts of the URL that the exporters use.
func (t target) endpoint() string {
	u, err := url.Parse(t.url)
	if err != nil { // the environment accepts no such target
		return ""
	}
	return withoutPathKeys((&url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path}).String())
}
