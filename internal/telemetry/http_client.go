package telemetry

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	"go.opentelemetry.io/otel/exporters/otlp/otlptrace"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
)

var errWebPage = errors.New("the response is a web page, and not that of a collector")

// httpClient sends spans over HTTP. The SDK takes each response with a status of 2xx for a success, so httpClient
// gives it a transport that looks at them. The SDK then leaves the timeout and the certificates to its caller.
type httpClient struct {
	otlptrace.Client

	transport *http.Transport
	timeout   time.Duration // of an export with its retries; 0 for none
}

func newHTTPClient(to target) httpClient {
	c := httpClient{timeout: exportTimeout(), transport: &http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSClientConfig: collectorTLS(), ForceAttemptHTTP2: true,
		IdleConnTimeout: 90 * time.Second,
	}}

	checked := otlptracehttp.WithHTTPClient(&http.Client{Transport: checkedTransport{c.transport}})
	c.Client = otlptracehttp.NewClient(append(spansOverHTTP(to), checked)...)
	return c
}

// UploadTraces implements [otlptrace.Client].
func (c httpClient) UploadTraces(ctx context.Context, spans []*tracepb.ResourceSpans) error {
	if c.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.timeout)
		defer cancel()
	}
	return c.Client.UploadTraces(ctx, spans)
}

// Stop implements [otlptrace.Client].
func (c httpClient) Stop(ctx context.Context) error {
	defer c.transport.CloseIdleConnections()
	return c.Client.Stop(ctx)
}

// spanSetting returns the variable of OTLP that applies to spans.
func spanSetting(setting string) string {
	name, _ := otlpVariable(traces, setting)
	return strings.TrimSpace(os.Getenv(name))
}

func exportTimeout() time.Duration {
	if ms, err := strconv.Atoi(spanSetting("TIMEOUT")); err == nil {
		return time.Duration(ms) * time.Millisecond
	}
	return 10 * time.Second
}

// collectorTLS omits the files that it cannot use. The SDK reads them too, and logs why.
func collectorTLS() *tls.Config {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	roots := x509.NewCertPool()
	if ca, err := os.ReadFile(spanSetting("CERTIFICATE")); err == nil {
		added := roots.AppendCertsFromPEM(ca)
		if added {
			config.RootCAs = roots
		}
	}
	if own, err := tls.LoadX509KeyPair(spanSetting("CLIENT_CERTIFICATE"), spanSetting("CLIENT_KEY")); err == nil {
		config.Certificates = []tls.Certificate{own}
	}
	return config
}

// checkedTransport fails the responses that only look like a success.
type checkedTransport struct{ http.RoundTripper }

// RoundTrip implements [http.RoundTripper].
func (t checkedTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.Method != http.MethodPost { // net/http follows the statuses 301 to 303 without the body
		return nil, errors.New("the endpoint redirects to this address, which would drop the spans")
	}

	resp, err := t.RoundTripper.RoundTrip(req)
	if err != nil {
		return nil, err
	}

	// After an error, the next read of the body fails too.
	start, _ := io.ReadAll(io.LimitReader(resp.Body, 512))
	switch resp.StatusCode {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		start = append([]byte(resp.Status+" "), start...) // for these, the SDK quotes only the body
	}

	if resp.StatusCode/100 == 2 && isWebPage(resp.Header.Get("Content-Type"), start) {
		return nil, errors.Join(errWebPage, resp.Body.Close())
	}

	resp.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(start), resp.Body), resp.Body}
	return resp, nil
}

// isWebPage needs markup as well as the type, because web frameworks also give that type to "OK" and to no body.
func isWebPage(contentType string, start []byte) bool {
	declared := strings.Contains(contentType, "html") && bytes.ContainsRune(start, '<')
	return declared || strings.HasPrefix(http.DetectContentType(start), "text/html")
}
