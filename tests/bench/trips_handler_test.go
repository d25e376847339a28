//go:build bench && linux

package bench

import (
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/internal/tlsfiles"
	"github.com/skein-mesh/skein/internal/tlsfiles/tlstest"
)

// keepAlive is how long the HTTP server of an app keeps an idle connection.
const keepAlive = time.Minute

// handlerWorld is one server whose handlers are distant.
type handlerWorld struct {
	site

	silent atomic.Bool // the app does not state its keep-alive time
	client *caller     // nil until [handlerWorld.enter]
	topic  string      // that the client has joined
}

func handlerTrips() tripTable {
	type world = *handlerWorld
	return distance[world]{
		title:    "link to the handler",
		variants: []string{"HTTP", "HTTPS", "HTTP/2", "gRPC"},
		start:    startHandlerWorld,
		operations: []operation[world]{
			// A router has already connected to a gRPC handler, to check its health.
			{"the first call of a new server", limits(2, 3, 3, 1), 0, func(w world) float64 {
				return tripsOf(func() { w.open() })
			}},
			{"a push among others", limits(1), 0, func(w world) float64 {
				w.enter()
				return usually(w.t, w.push)
			}},
			{"the second slowest of 80 pushes in 32 s", limits(1), 0, func(w world) float64 {
				return slowest(w.t, w.push)
			}},
			{"a push after 3 s without calls", limits(1), 0, func(w world) float64 {
				return after(w.t, 3*time.Second, w.push)
			}},
			{"the same, if the app states no keep-alive time", limits(1), 1, func(w world) float64 {
				w.silent.Store(true)
				defer w.silent.Store(false)
				w.enter()
				samples(w.t, 10, 3*time.Second, w.push) // a router can learn from these
				return after(w.t, 3*time.Second, w.push)
			}},
			{"a push after 35 s", limits(1), 0, func(w world) float64 {
				return after(w.t, 35*time.Second, w.push)
			}},
			{"a push after " + longPauseText(), limitsAfterLongPause(), 2, func(w world) float64 {
				w.enter()
				return after(w.t, *longPause, w.push)
			}},
			{"a connect after 3 s", limits(1), 0, func(w world) float64 {
				return after(w.t, 3*time.Second, func() float64 { return tripsOf(func() { w.open() }) })
			}},
			{"a `send` after 3 s", limits(1), 0, func(w world) float64 {
				return after(w.t, 3*time.Second, func() float64 { return tripsOf(func() { w.client.send(w.topic, 1) }) })
			}},
			{"five joins at once after 3 s", limits(1), 0, func(w world) float64 {
				return after(w.t, 3*time.Second, w.joinFive)
			}},
			{"a sudden push of 50 clients", limits(2, 3, 1, 1), 1, world.pushOfMany},
			{"a push of 256 KiB with its broadcast", limits(1), 1, func(w world) float64 {
				return usually(w.t, func() float64 { return tripsOf(func() { w.client.push(w.topic, largePayload, 1) }) })
			}},
		},
	}
}

func limitsAfterLongPause() []float64 {
	if *longPause < keepAlive {
		return limits(1)
	}
	return limits(2, 3, 3, 1) // only the gRPC server has kept its connection
}

// enter joins a topic, and makes enough calls that the server is no longer new.
func (w *handlerWorld) enter() {
	w.client = w.open()
	w.topic = newTopic("guarded")
	w.client.join(w.topic)
	samples(w.t, 10, 300*time.Millisecond, w.push)
}

func (w *handlerWorld) push() float64 { return tripsOf(func() { w.client.push(w.topic, "{}", 1) }) }

func (w *handlerWorld) joinFive() float64 {
	return tripsOf(func() { w.client.join(newTopics("guarded", 5)...) })
}

// pushOfMany measures until the last reply. The server has only needed a few connections before.
func (w *handlerWorld) pushOfMany() float64 {
	topics := newTopics("guarded", 50)
	var clients []*caller
	for _, topic := range topics {
		c := w.open()
		c.join(topic)
		clients = append(clients, c)
	}

	return tripsOf(func() {
		for i, c := range clients {
			c.write(c.dialect.push(c.next(), topics[i], "{}"))
		}
		for _, c := range clients {
			c.confirm(1)
		}
	})
}

func startHandlerWorld(t *testing.T, c contender, variant string) (*handlerWorld, bool) {
	w := &handlerWorld{site: site{t: t, dialect: dialectOf(c)}}
	files := tlstest.New(t).Files(t, t.TempDir(), tlstest.Leaf{Name: "app"})
	scheme, address, _ := strings.Cut(w.startApp(variant, files), "://")
	target := scheme + "://" + newLink(t, address).address

	if c == centrifugo {
		env := []string{"SSL_CERT_FILE=" + files.CA, "CENTRIFUGO_CLIENT_PROXY_CONNECT_ENABLED=true"}
		for _, proxy := range []string{"CLIENT_PROXY_CONNECT", "CHANNEL_PROXY_SUBSCRIBE", "CHANNEL_PROXY_PUBLISH"} {
			env = append(env, "CENTRIFUGO_"+proxy+"_ENDPOINT="+target, "CENTRIFUGO_"+proxy+"_TIMEOUT=5s")
		}
		w.address = startDistantNode(t, env...).listen[0]
		return w, true
	}

	const rules = openAPI + `connect: handler
connect_handler: %[1]q
handler_tls_ca: %[2]q
handler_calls: 1024
namespaces: [{topics: "guarded:*", join: handler, push: handler, handler: %[1]q}]
`
	w.address = c.serve(t, fmt.Sprintf(rules, target, files.CA)).listen[0]
	return w, true
}

// startApp returns the URL of handlers that allow everything, for both products. Their windows of HTTP/2 hold a large
// payload, so that only those of the caller count.
func (w *handlerWorld) startApp(variant string, files tlsfiles.TLS) string {
	if variant == "gRPC" {
		return startGRPCHandler(w.t, grpc.StaticStreamWindowSize(1<<20), grpc.StaticConnWindowSize(1<<20))
	}

	routes := http.NewServeMux()
	routes.Handle("POST /push", echoHandler())
	routes.HandleFunc("POST /{$}", allowPublish) // also the other calls of Centrifugo
	routes.HandleFunc("POST /", func(response http.ResponseWriter, _ *http.Request) {
		response.Header().Set("Content-Type", "application/json")
		fmt.Fprint(response, "{}")
	})

	app := httptest.NewUnstartedServer(http.HandlerFunc(func(response http.ResponseWriter, request *http.Request) {
		if request.ProtoMajor == 1 && !w.silent.Load() {
			response.Header().Set("Keep-Alive", fmt.Sprint("timeout=", keepAlive.Seconds()))
		}
		routes.ServeHTTP(response, request)
	}))
	app.EnableHTTP2 = variant == "HTTP/2"
	startWebServer(w.t, app, variant != "HTTP", files)
	return app.URL
}

// startWebServer starts the HTTP server of an app.
func startWebServer(t *testing.T, app *httptest.Server, secure bool, files tlsfiles.TLS) {
	t.Cleanup(app.Close)
	app.Config.IdleTimeout = keepAlive
	app.Config.ErrorLog = log.New(io.Discard, "", 0) // health checks end during the handshake
	if !secure {
		app.Start()
		return
	}

	certificate, err := tls.LoadX509KeyPair(files.Cert, files.Key)
	check(t, err)
	app.TLS = &tls.Config{Certificates: []tls.Certificate{certificate}}
	app.StartTLS()
}
