package telemetry

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
	otlp "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/internal/tlsfiles/tlstest"
)

// guarded is a collector that rejects each key, and quotes it.
type guarded struct {
	otlp.UnimplementedTraceServiceServer
}

func (guarded) Export(
	ctx context.Context, _ *otlp.ExportTraceServiceRequest,
) (*otlp.ExportTraceServiceResponse, error) {
	if key := metadata.ValueFromIncomingContext(ctx, "key"); key != nil {
		return nil, status.Errorf(codes.Unauthenticated, "unknown key %s", key[0])
	}
	return &otlp.ExportTraceServiceResponse{}, nil
}

func serveGRPC(t *testing.T, service otlp.TraceServiceServer) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	otlp.RegisterTraceServiceServer(server, service)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	return listener.Addr().String()
}

func website() http.Handler {
	mux := http.NewServeMux()
	respond := func(path string, code int, contentType, body string) {
		mux.HandleFunc(path+"/v1/traces", func(w http.ResponseWriter, r *http.Request) {
			_, password, _ := r.BasicAuth()
			w.Header().Set("Content-Type", contentType)
			w.WriteHeader(code)
			_, _ = io.WriteString(w, strings.ReplaceAll(body, "KEY", r.Header.Get("Authorization")+" "+password))
		})
	}
	respond("", 200, "application/x-protobuf", "")
	respond("/express", 200, "text/html", "OK")
	respond("/strict", 400, "text/plain", "no spans")
	respond("/page", 200, "text/html", "\n<!doctype html>"+strings.Repeat("<p>Jaeger", 1000))
	respond("/guarded", 401, "text/plain", "unknown key KEY\n"+strings.Repeat("more ", 1000))
	respond("/proxy", 502, "text/plain", "")
	mux.Handle("/login/", http.RedirectHandler("/v1/traces?token=SECRET", http.StatusFound))
	mux.Handle("/picky/", picky{})
	return mux
}

func newWithVariables(t *testing.T, variables string, log io.Writer) *Telemetry {
	t.Helper()
	setVariables(t, variables)
	tel, err := New(t.Context(), Default(), Identity{}, log)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = tel.tracers.(*sdktrace.TracerProvider).Shutdown(context.WithoutCancel(t.Context())) })
	return tel
}

func findingsOf(tel *Telemetry) (text string) {
	for _, f := range tel.Findings() {
		text += fmt.Sprintln(f.GetCheck(), f.GetSpecificCheck(), f.GetSubject(), f.GetText(), f.GetAdvice())
	}
	return text
}

func TestAFailedExportIsAFindingWithoutSecrets(t *testing.T) {
	web, secure, closed := httptest.NewServer(website()), httptest.NewTLSServer(website()), httptest.NewServer(nil)
	defer web.Close()
	defer secure.Close()
	closed.Close()
	rpc, login := serveGRPC(t, guarded{}), base64.StdEncoding.EncodeToString([]byte("me:SECRET"))
	overHTTP := "_PROTOCOL=http/protobuf _ENDPOINT="
	for variables, want := range map[string][]string{
		overHTTP + web.URL:                    nil,
		overHTTP + web.URL + "/express":       nil,
		"_ENDPOINT=http://" + rpc:             nil,
		"_ENDPOINT=http://c.invalid#optional": nil,

		overHTTP + closed.URL:          {"connection refused"},
		overHTTP + web.URL + "/strict": {"no spans"},
		overHTTP + web.URL + "/other":  {"404 Not Found"},
		overHTTP + web.URL + "/page":   {"web page"},
		overHTTP + web.URL + "/login":  {"redirects"},
		overHTTP + web.URL + "/picky":  {"too old"},
		overHTTP + secure.URL:          {"unknown authority"},

		// The exporters retry these until their time has run out.
		"_TIMEOUT=1000 _ENDPOINT=" + closed.URL:          {"connection refused"},
		"_TIMEOUT=1000 " + overHTTP + web.URL + "/proxy": {"502 Bad Gateway"},

		"_ENDPOINT=http://" + serveGRPC(t, picky{}):                                        {"too old"},
		overHTTP + strings.Replace(secure.URL, "https", "http", 1):                         {"HTTPS server"},
		"_HEADERS=key=SECRET _ENDPOINT=http://" + rpc:                                      {"key (secret)"},
		"_HEADERS=authorization=Bearer%20SECRET " + overHTTP + web.URL + "/guarded":        {"401", "Bearer (secret)"},
		"_HEADERS=authorization=Basic%20" + login + " " + overHTTP + web.URL + "/guarded":  {"(secret) (secret)"},
		overHTTP + strings.Replace(web.URL, "//", "//me:SECRET@", 1) + "/guarded?k=SECRET": {"401"},
	} {
		var log testkit.Log
		tel := newWithVariables(t, variables, &log)
		_, span := tel.TracerProvider().Tracer("test").Start(sampled(), "call")
		span.End()
		exportSpans(t, tel)
		if lost := tel.spans.failed.Load() + tel.spans.rejected.Load(); (lost == 1) != (want != nil) {
			t.Errorf("%s: %d spans count as lost, want one: %t", variables, lost, want != nil)
		}

		got := findingsOf(tel)
		if strings.HasPrefix(got, "spans-lost") != (want != nil) || len(got) > 1000 || strings.Count(got, "\n") > 1 {
			t.Errorf("%s: got %q, want one short finding with %q", variables, got, want)
		}
		for _, part := range want {
			if !strings.Contains(got, part) {
				t.Errorf("%s: got %q, want %q in it", variables, got, part)
			}
		}
		if all := got + log.String(); strings.Contains(all, "SECRET") || strings.Contains(all, login) {
			t.Errorf("%s: a secret is in %s", variables, all)
		}
	}
}

func TestHTTPUsesTheCertificatesOfTheVariables(t *testing.T) {
	files := tlstest.New(t).Files(t, t.TempDir(), tlstest.Leaf{Name: "collector"})
	const format = "_CERTIFICATE=%s _TRACES_CERTIFICATE=%s _CLIENT_CERTIFICATE=%s _CLIENT_KEY=%s _TIMEOUT=70"
	setVariables(t, fmt.Sprintf(format, filepath.Join(t.TempDir(), "missing"), files.CA, files.Cert, files.Key))
	c := newHTTPClient(target{"https://collector", true})
	if config := c.transport.TLSClientConfig; config.RootCAs == nil || len(config.Certificates) != 1 {
		t.Errorf("got the CAs %v and %d certificates, want one of each", config.RootCAs, len(config.Certificates))
	}
	if c.timeout != 70*time.Millisecond {
		t.Errorf("the timeout is %v, want 70ms", c.timeout)
	}
}

func TestLostMetricsAreANoteIfTheyWereMeant(t *testing.T) {
	web, closed := httptest.NewServer(website()), httptest.NewServer(nil)
	defer web.Close()
	closed.Close()
	for variables, noted := range map[string]bool{
		"_PROTOCOL=http/protobuf _ENDPOINT=" + web.URL:                       false,
		"_ENDPOINT=http://" + serveGRPC(t, guarded{}):                        false,
		"METRICS_EXPORTER=otlp _PROTOCOL=http/protobuf _ENDPOINT=" + web.URL: true,
		"_TIMEOUT=100 TRACES_EXPORTER=none _ENDPOINT=" + closed.URL:          true,
	} {
		tel := newWithVariables(t, variables, io.Discard)
		if err := tel.meters.(*sdkmetric.MeterProvider).ForceFlush(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := findingsOf(tel); strings.Contains(got, "telemetry-incomplete") != noted || !noted && got != "" {
			t.Errorf("%s: got %q, want a note: %t", variables, got, noted)
		}
	}
}

func TestAFailedExportIsReportedUntilOneSucceeds(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		c := newCollector(t.Context(), traces, target{})
		refused := errors.New("refused")
		for _, step := range []struct {
			result error
			after  time.Duration
			want   error
		}{
			{refused, failureTime - time.Second, refused},
			{nil, 0, nil},
			{refused, failureTime, nil},
		} {
			_ = c.send(t.Context(), func(context.Context) error { return step.result })
			time.Sleep(step.after) // virtual time
			if got := c.problem(); !errors.Is(got, step.want) {
				t.Errorf("%v after the result %v: the problem is %v, want %v", step.after, step.result, got, step.want)
			}
		}
	})
}

func TestAFullQueueIsANoteForAWhile(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		tel := Nop()
		r := newExportRig(t, 1, time.Millisecond)
		defer r.stop(t)
		tel.spans = r.spanQueue
		r.end(100, "span")
		time.Sleep(time.Second) // virtual time
		r.end(1, "span")
		time.Sleep(time.Second) // virtual time
		during := findingsOf(tel)
		time.Sleep(overflowTime) // virtual time
		if after := findingsOf(tel); !strings.Contains(during, "OTEL_BSP_MAX_QUEUE_SIZE") || after != "" {
			t.Errorf("got %q and then %q, want a note and then nothing", during, after)
		}
	})
}

func TestVariablesWithoutEffectAreNamed(t *testing.T) {
	for variables, want := range map[string]string{
		"_ENDPOINT=http://c TRACES_SAMPLER_ARG=1":                           "so the ratio is 0.01",
		"_ENDPOINT=http://c TRACES_SAMPLER_ARG=1 TRACES_SAMPLER=always_on":  "",
		"TRACES_SAMPLER_ARG=1":                                              "",
		"EXPORTER_JAEGER_ENDPOINT=http://j:14268":                           "JAEGER_ENDPOINT: is not read",
		"EXPORTER_ZIPKIN_ENDPOINT=http://z":                                 "ZIPKIN_ENDPOINT: is not read",
		"EXPORTER_ENDPOINT=http://c":                                        "OTEL_EXPORTER_ENDPOINT: is not read",
		"EXPORTER_JAEGER_ENDPOINT=http://j:14268 _ENDPOINT=http://c":        "",
		"EXPORTER_JAEGER_ENDPOINT=http://j:14268 TRACES_EXPORTER=none":      "",
		"EXPORTER_JAEGER_ENDPOINT=http://j:14268 SDK_DISABLED=true":         "",
		"_LOGS_ENDPOINT=http://c _METRICS_ENDPOINT=http://c _TIMEOUT=10000": "",
	} {
		setVariables(t, variables)
		if got := Default().Warnings(); (got == nil) != (want == "") || !strings.Contains(fmt.Sprint(got), want) {
			t.Errorf("%s: got %v, want %q", variables, got, want)
		}
	}
}

func TestTheCollectorOfABackendIsNoFinding(t *testing.T) {
	for name, minor := range map[string]bool{
		"JAEGER_AGENT_HOST": true, "JAEGER_ENDPOINT": true, "OTEL_EXPORTER_ENDPOINT": false,
		"OTEL_EXPORTER_ZIPKIN_ENDPOINT": true, "OTEL_EXPORTER_JAEGER_ENDPOINT": true, "OTLP_ENDPOINT": true,
	} {
		t.Run(name, func(t *testing.T) {
			setVariables(t, "")
			t.Setenv(name, "jaeger")
			if got := Default().Warnings(); len(got) != 1 || got[0].Minor != minor {
				t.Errorf("got %#v, want one warning that is minor: %t", got, minor)
			}
		})
	}
}

func TestTheCallsOfAnOutboxReaderAreNotExported(t *testing.T) {
	sampling, err := NewSampling(1)
	if err != nil {
		t.Fatal(err)
	}
	tracer := sdktrace.NewTracerProvider(sdktrace.WithSampler(sampling.sampler())).Tracer("test")
	for _, name := range []string{"OutboxService/PublishInOrder", "OutboxReaderService/CheckIn"} {
		_, root := tracer.Start(t.Context(), "skein.router.v1."+name, trace.WithSpanKind(trace.SpanKindServer))
		_, child := tracer.Start(sampled(), "skein.router.v1."+name)
		if root.SpanContext().IsSampled() || !root.IsRecording() || !child.SpanContext().IsSampled() {
			t.Errorf("%s: got %+v, and %+v within a trace; want only the second",
				name, root.SpanContext(), child.SpanContext())
		}
	}
}
