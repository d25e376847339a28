//go:build bench && linux

package bench

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// workload is the traffic of a typical application, which both Skein and Centrifugo can serve.
type workload struct {
	namespace       string
	topics, sockets int  // each socket joins one topic
	window          int  // pushes that one socket of each topic has under way; 0 if a backend publishes instead
	rate            int  // messages per second; 0 for as many as the server takes
	grpc            bool // the backend uses gRPC instead of HTTP
	tls, http2      bool // what its HTTP server offers
}

// layout says which processes serve a workload.
type layout int

const (
	oneServer layout = iota
	fleetInMemory
	fleetWithRedis
)

// workloadRules are the namespaces of centrifugo.yaml for Skein.
const workloadRules = `handler_secret: [%s]
api_keys: [{name: bench, sha256: "%x", scopes: [publish]}]
handler_calls: 1024
namespaces:
  - {topics: "room:*", join: open, push: relay}
  - {topics: "asked:*", join: open, push: handler, handler: %q}
  - {topics: "kept:*", join: open, push: relay, history: {size: 100, ttl: 5m}}
  - {topics: "inbox:*", join: open, push: relay, history: {size: 10, ttl: 5m}}
`

var (
	notify      = workload{namespace: "inbox", topics: backendTopics, sockets: 1}
	calmNotify  = workload{namespace: "inbox", topics: backendTopics, sockets: 1, rate: 1000}
	chat        = workload{namespace: "room", topics: 99, sockets: 10, window: 64, rate: 2000}
	handler     = workload{namespace: "asked", topics: 64, sockets: 1, window: 1}
	calmHandler = workload{namespace: "asked", topics: 64, sockets: 1, window: 1, rate: 1000}
	history     = workload{namespace: "kept", topics: 99, sockets: 10, window: 8}
	calmHistory = workload{namespace: "kept", topics: 99, sockets: 2, window: 64, rate: 1000}
)

// workloads returns the rows that run beside Centrifugo.
func workloads() []row {
	return []row{
		{"serve-notify", notify.on(oneServer)},
		{"serve-rooms", chat.on(oneServer)},
		{"serve-handler-calm", calmHandler.on(oneServer)},
		{"serve-handler", handler.on(oneServer)},
		{"serve-handler-https", handler.withTLS().on(oneServer)},
		{"serve-handler-http2", handler.withHTTP2().on(oneServer)},
		{"serve-notify-grpc", notify.withGRPC().on(oneServer)},
		{"serve-handler-grpc", handler.withGRPC().on(oneServer)},
		{"fleet-notify", notify.on(fleetInMemory)},
		{"fleet-rooms", chat.on(fleetInMemory)},
		{"full-handler", handler.on(fleetInMemory)},
		{"fleet-notify-grpc", notify.withGRPC().on(fleetInMemory)},
		{"fleet-handler-grpc", handler.withGRPC().on(fleetInMemory)},
		{"history-peak", history.on(fleetWithRedis)},
		{"notify-peak", notify.on(fleetWithRedis)},
		{"history-calm", calmHistory.on(fleetWithRedis)},
	}
}

func (w workload) withGRPC() workload {
	w.grpc = true
	return w
}

func (w workload) withTLS() workload {
	w.tls = true
	return w
}

func (w workload) withHTTP2() workload {
	w.http2 = true
	return w.withTLS()
}

// startBackend returns the target of the handler, and the file of its certificate authority, if it has one.
func (w workload) startBackend(t *testing.T, overHTTP http.Handler) (target, authority string) {
	t.Helper()
	if w.grpc {
		return startGRPCHandler(t), ""
	}

	backend := httptest.NewUnstartedServer(overHTTP)
	t.Cleanup(backend.Close)
	if !w.tls {
		backend.Start()
		return backend.URL, ""
	}

	backend.EnableHTTP2 = w.http2
	backend.Config.ErrorLog = log.New(io.Discard, "", 0) // health checks end during the handshake
	backend.StartTLS()

	authority = filepath.Join(t.TempDir(), "ca.pem")
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: backend.Certificate().Raw})
	check(t, os.WriteFile(authority, certificate, 0o600))
	return backend.URL, authority
}

func (w workload) hasHistory() bool { return w.namespace == "kept" || w.namespace == "inbox" }

func (w workload) on(shape layout) steady {
	return func(t *testing.T, c contender) slice {
		var (
			s      *server
			p      protocol
			apiKey = rand.Text()
		)
		switch {
		case c == centrifugo:
			s, p = w.startCentrifugo(t, shape, apiKey), centrifuge{}
		case c.folder != "":
			s, p = w.startSkein(t, c, shape, apiKey), phoenix{}
		default:
			return nil
		}
		g := newGenerator(t, w, p, s, apiKey)
		// Histories fill up, and routers test how the handler treats connections that stay open.
		g.run(t, time.Duration(sized(2000))*time.Millisecond)
		return func(d time.Duration) []figure {
			var latencies []float64
			all := s.measure(t, 1, func() { latencies = g.run(t, d) })
			deliveries := float64(len(latencies))
			return []figure{
				{name: "messages/s", value: all.perSecond * deliveries / float64(w.sockets)},
				{name: "latency p50, ms", value: quantile(latencies, 0.5)},
				{name: "latency p99, ms", value: quantile(latencies, 0.99)},
				{name: "CPU per delivery, us", value: all.micros / deliveries},
			}
		}
	}
}

func (w workload) startSkein(t *testing.T, c contender, shape layout, apiKey string) *server {
	t.Helper()
	target, authority := w.startBackend(t, echoHandler())
	config := fmt.Sprintf(workloadRules, handlerSecret(), sha256.Sum256([]byte(apiKey)), target)
	if authority != "" {
		config += fmt.Sprintf("handler_tls_ca: %q\n", authority)
	}

	switch shape {
	case fleetInMemory:
		return twoOfEach(t, c, config)
	case fleetWithRedis:
		return withRedis(t, c, config)
	default:
		return c.serve(t, config)
	}
}
