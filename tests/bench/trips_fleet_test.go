//go:build bench && linux

package bench

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/redistest"
)

// tripRules are the namespaces of centrifugo.yaml that need no handler, for Skein.
const tripRules = openAPI + `sse: true
namespaces:
  - {topics: "kept:*", join: open, push: relay, history: {size: 100, ttl: 5m}}
  - {topics: "paged:*", join: open, push: relay, history: {size: 100, ttl: 24h}}
  - {topics: "listed:*", join: open, push: relay, presence: {key: params.user_id}}
`

// fleetWorld is a fleet whose Redis is distant, or whose edge is distant from its router and its presence instance.
type fleetWorld struct {
	site

	api    api
	client *caller
	topic  string // that the client has joined
}

func fleetTrips() tripTable {
	type world = *fleetWorld
	often := func(action func(w world)) func(world) float64 {
		return func(w world) float64 {
			return usually(w.t, func() float64 { return tripsOf(func() { action(w) }) })
		}
	}

	return distance[world]{
		title:    "link within a fleet",
		variants: []string{"to Redis", "from the edge to its routers"},
		start:    startFleetWorld,
		operations: []operation[world]{
			{"five joins of new topics with a history", limits(1), 0, often(func(w world) {
				w.client.join(newTopics("kept", 5)...)
			})},
			{"server-sent events of five such topics", limits(1), 0, often(func(w world) {
				w.openStream(newTopics("kept", 5))
			})},
			{"a resume with 100 missed messages", limits(1), 0, world.resume},
			{"a join, until its presence list", limits(0, 1), 0, often(func(w world) {
				w.client.joinWithList(newTopic("listed"))
			})},
			{"a publish, until its delivery", limits(1, 0.5), 0, func(w world) float64 {
				return usually(w.t, w.deliver)
			}},
			{"the second slowest of 80 publishes", limits(1, 0.5), 0, func(w world) float64 {
				return slowest(w.t, w.deliver)
			}},
			{"a publish after " + longPauseText(), limits(1, 0.5), 1, func(w world) float64 {
				usually(w.t, w.deliver) // Redis has then loaded the scripts
				return after(w.t, *longPause, w.deliver)
			}},
			{"a `send` after 35 s", limits(1), 0, func(w world) float64 {
				return after(w.t, 35*time.Second, func() float64 { return tripsOf(func() { w.client.send(w.topic, 1) }) })
			}},
			{"20 pushes of one client", limits(1), 0, often(func(w world) { w.client.push(w.topic, "{}", 20) })},
			{"five `send` calls in one topic", limits(5), 0, often(func(w world) { w.client.send(w.topic, 5) })},
		},
	}
}

// deliver publishes a message. Its response can take longer than its delivery.
func (w *fleetWorld) deliver() float64 {
	published := make(chan error, 1)
	defer func() { check(w.t, <-published) }()

	return tripsOf(func() {
		go func() { published <- w.api.publish(w.topic, "{}") }()
		w.client.await(delivery, 1)
	})
}

// resume returns to topics that have had no subscriber meanwhile.
func (w *fleetWorld) resume() float64 {
	const missed = 100
	return after(w.t, time.Second, func() float64 {
		topic := newTopic("kept")
		first := w.open()
		position := first.join(topic)
		first.socket.Close()
		idle(w.t, 5**roundTrip)
		check(w.t, w.api.fill(topic, missed, payloadWith(1000)))

		second := w.open()
		return tripsOf(func() { second.resume(topic, position, missed) })
	})
}

func startFleetWorld(t *testing.T, c contender, variant string) (*fleetWorld, bool) {
	withRedis := variant == "to Redis"
	distantRedis := func() string { return "redis://" + newLink(t, redistest.Start(t).Host+":6379").address }

	var s *server
	switch {
	case c == centrifugo && !withRedis:
		return nil, false
	case c == centrifugo:
		s = startDistantNode(t, "CENTRIFUGO_ENGINE_TYPE=redis", "CENTRIFUGO_ENGINE_REDIS_ADDRESS="+distantRedis())
	case withRedis:
		s = c.start(t, setup{routers: 2, config: tripRules + "history_store: " + distantRedis()})
		c.addPresence(t, s, nil)
		process.Eventually(t, time.Minute, "the edge knows all routers", func() bool { return s.edgesSee(t, 2) })
	default: // A second router would add its own distance to half of the publishes.
		s = c.start(t, setup{config: tripRules, through: distant{}})
		c.addPresence(t, s, distant{})
	}

	w := &fleetWorld{site: site{t: t, dialect: dialectOf(c), address: s.listen[0]}, topic: newTopic("kept")}
	w.api = newAPI(t, w.dialect, s.http[0])
	w.client = w.open()
	w.client.join(w.topic)
	return w, true
}

// addPresence starts a presence instance. through may be nil.
func (c contender) addPresence(t *testing.T, s *server, through gateway) {
	t.Helper()
	a := process.Addresses(t, 3)
	args := []string{
		"--id", "presence", "--admin", a[0], "--grpc", a[1], "--gossip", a[2], "--join", s.gossip, "--dashboard", "",
	}
	if through != nil {
		args = append(args, "--grpc-advertise", through.before(t, a[1]))
	}
	process.New(t, "presence", filepath.Join(c.folder, "skein-presence"), a[0], args...).With(maxProcs()).Start(t)
}

// api calls the HTTP API of either product, and keeps its connections.
type api struct {
	protocol protocol
	address  string
	client   *http.Client
}

func newAPI(t *testing.T, p protocol, address string) api {
	client := &http.Client{Transport: &http.Transport{}, Timeout: process.Patience}
	t.Cleanup(client.CloseIdleConnections)
	return api{p, address, client}
}

func (a api) publish(topic, payload string) error {
	path, body, _ := a.protocol.publish(topic, payload, "")
	_, err := a.call(path, body)
	return err
}

// fill publishes many messages at the same time.
func (a api) fill(topic string, count int, payload string) error {
	results := make(chan error, count)
	for range count {
		go func() { results <- a.publish(topic, payload) }()
	}
	for range count {
		if err := <-results; err != nil {
			return err
		}
	}
	return nil
}

// call sends a POST, or a GET if the body is empty.
func (a api) call(path, body string) ([]byte, error) {
	method := http.MethodPost
	if body == "" {
		method = http.MethodGet
	}
	request, err := http.NewRequest(method, "http://"+a.address+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}

	request.Header.Set("Content-Type", "application/json")
	response, err := a.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()

	text, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK || bytes.HasPrefix(text, []byte(`{"error"`)) {
		return nil, fmt.Errorf("%s: %s: %.300s", path, response.Status, text)
	}
	return text, err
}
