//go:build bench && linux

package bench

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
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
namespaces:
  - {topics: "room:*"}
  - {topics: "asked:*", push: handler, handler: %q}
  - {topics: "kept:*", history: {size: 100, ttl: 5m}}
  - {topics: "inbox:*", history: {size: 10, ttl: 5m}}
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
	startHandler := startEchoHandler
	if w.grpc {
		startHandler = startGRPCHandler
	}

	config := fmt.Sprintf(workloadRules, handlerSecret(), sha256.Sum256([]byte(apiKey)), startHandler(t))
	switch shape {
	case fleetInMemory:
		return twoOfEach(t, c, config)
	case fleetWithRedis:
		return withRedis(t, c, config)
	default:
		return c.serve(t, config)
	}
}
