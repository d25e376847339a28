//go:build e2e

package observability

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// jaeger is a running Jaeger that keeps its traces in memory.
type jaeger struct {
	endpoint string // for OTLP over gRPC
	query    string // URL of the API behind its web page
}

func startJaeger(t *testing.T) jaeger {
	t.Helper()
	var problems bytes.Buffer
	tool := exec.Command(filepath.Join(process.Root(), ".ci", "tool"), "jaeger", "--path")
	tool.Stderr = &problems
	binary, err := tool.Output()
	if err != nil {
		t.Fatalf("build Jaeger: %v\n%s", err, &problems)
	}
	servers := []string{
		"receivers.otlp.protocols.grpc", "extensions.jaeger_query.http",
		"receivers.otlp.protocols.http", "extensions.jaeger_query.grpc",
	}
	a := process.Addresses(t, len(servers))
	args := []string{"--config=" + filepath.Join(process.Root(), "deploy/observability/jaeger.yaml")}
	for i, server := range servers {
		args = append(args, "--set="+server+".endpoint="+a[i])
	}
	p := process.New(t, "jaeger", strings.TrimSpace(string(binary)), "", args...)
	p.With("OTEL_TRACES_SAMPLER=always_off", "OTEL_EXPORTER_OTLP_ENDPOINT=http://"+a[0]).Launch(t) // for its own traces
	process.Eventually(t, process.Patience, "Jaeger is ready", func() bool {
		p.Alive(t)
		return strings.Contains(p.Output.String(), "Everything is ready")
	})
	return jaeger{"http://" + a[0], "http://" + a[1] + "/api/"}
}

// shownSpan is a span as Jaeger shows it.
type shownSpan struct {
	SpanID, OperationName, ProcessID string
	References                       []struct{ RefType, SpanID string }
	Tags                             []struct {
		Key   string
		Value any
	}
}

func (s shownSpan) tag(key string) string {
	for _, tag := range s.Tags {
		if tag.Key == key {
			return fmt.Sprint(tag.Value)
		}
	}
	return ""
}

// has reports whether a span has all attributes, each written as KEY=VALUE.
func (s shownSpan) has(attributes ...string) bool {
	return !slices.ContainsFunc(attributes, func(attribute string) bool {
		key, value, _ := strings.Cut(attribute, "=")
		return s.tag(key) != value
	})
}

func (s shownSpan) childOf(parent shownSpan) bool {
	return len(s.References) > 0 && s.References[0].SpanID == parent.SpanID
}

// spans returns the spans of all traces that a path of the API returns.
func (j jaeger) spans(t *testing.T, path string) []shownSpan {
	t.Helper()
	resp := request(t, http.MethodGet, j.query+path, "", nil)
	defer resp.Body.Close()
	var result struct {
		Data []struct{ Spans []shownSpan }
	}
	body := json.NewDecoder(resp.Body)
	body.UseNumber()
	err := body.Decode(&result)
	if err != nil || resp.StatusCode != http.StatusOK && resp.StatusCode != http.StatusNotFound {
		t.Fatalf("%s: status %d, %v", path, resp.StatusCode, err)
	}
	var all []shownSpan
	for _, trace := range result.Data {
		all = append(all, trace.Spans...)
	}
	return all
}

// search returns the path for the traces of a service that have these tags, each written as KEY:VALUE.
func search(service string, tags ...string) string {
	return "traces?" + url.Values{"service": {service}, "tag": tags, "limit": {"100"}}.Encode()
}

// await waits until a path returns a span with a name and attributes. It also checks that the manual
// has all attributes of Skein in that span.
func (j jaeger) await(t *testing.T, path, name string, attributes ...string) shownSpan {
	t.Helper()
	var all []shownSpan
	at := -1
	defer func() {
		if at < 0 {
			t.Logf("Jaeger has %+v", all)
		}
	}()
	process.Eventually(t, process.Patience, fmt.Sprintf("the span %q with %q", name, attributes), func() bool {
		all = j.spans(t, path)
		at = slices.IndexFunc(all, func(s shownSpan) bool { return s.OperationName == name && s.has(attributes...) })
		return at >= 0
	})
	for _, tag := range all[at].Tags {
		if strings.HasPrefix(tag.Key, "skein.") && !documented(t, tag.Key) {
			t.Errorf("docs/traces.md lacks the attribute %s of %q", tag.Key, name)
		}
	}
	return all[at]
}

func request(t *testing.T, method, address, body string, header http.Header) *http.Response {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, address, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	if header != nil {
		req.Header = header
	}
	resp, err := (&http.Client{Timeout: process.Patience}).Do(req)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = resp.Body.Close() })
	return resp
}
