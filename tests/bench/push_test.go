//go:build bench && linux

package bench

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/wsclient"
)

const pushTopics = 500 // each has a sender and one further subscriber

// sends compares plain pushes to topics with a history with those of send, which have keys.
func sends(t *testing.T, c contender) []figure {
	if c.folder == "" {
		return nil
	}
	s := c.start(t, setup{config: withHistory})
	a := connect(t, population{Edges: s.listen, Sockets: sized(pushTopics), PerTopic: 1, Joins: 1, Concurrency: 64, Resume: true})
	from := joinSenders(t, s, a.topics(), `{"_skein":{"since":null,"connections":[]}}`)
	plain := a.costOfMessage(t, s, from.backend(func() string { return "2" }))
	if !recognizesKeys(t, s) {
		t.Fatal("a repeated push was published twice")
	}
	keyed := a.costOfMessage(t, s, from.backend(func() string { return "2;key=" + rand.Text() }))
	return []figure{
		{name: "CPU per push without a key, us", value: plain.micros},
		{name: "CPU per push with a key, us", value: keyed.micros},
		{name: "pushes with a key/s", value: keyed.perSecond},
	}
}

// recognizesKeys repeats a push.
func recognizesKeys(t *testing.T, s *server) bool {
	probe := joinSender(t, s.listen[0], "room:probe", "{}")
	for range 2 {
		check(t, probe.push("2;key=same", "bench", payloadOf(1)))
	}
	return probe.broadcasts == 1
}

// handledPushes sends pushes to a handler. The CPU time of the handler does not count.
func handledPushes(t *testing.T, c contender) slice {
	if c.folder == "" {
		return nil
	}
	const rules = openAPI + "handler_secret: [%s]\nhandler_calls: 1024\n" +
		"namespaces: [{topics: 'room:*', join: open, push: handler, handler: %q}]\n"
	s := c.start(t, setup{config: fmt.Sprintf(rules, handlerSecret(), startEchoHandler(t))})
	a := connect(t, population{Edges: s.listen, Sockets: sized(pushTopics), PerTopic: 1, Joins: 1, Concurrency: 64})
	call := a.warmSenders(t, s)
	return func(d time.Duration) []figure {
		each := a.saturate(t, s, d, call)
		return []figure{{name: "CPU per push, us", value: each.micros}, {name: "pushes/s", value: each.perSecond}}
	}
}

// warmSenders adds a sender to each topic. They push for some seconds, because a router first tests how
// the handler treats connections that stay open.
func (a *audience) warmSenders(t *testing.T, s *server) backend {
	call := joinSenders(t, s, a.topics(), "{}").backend(func() string { return "2" })
	for end := time.Now().Add(time.Duration(sized(3000)) * time.Millisecond); time.Now().Before(end); {
		a.broadcast(t, 1, call)
	}
	return call
}

func handlerSecret() string { return "whsec_" + base64.StdEncoding.EncodeToString([]byte(rand.Text())) }

// startEchoHandler returns the URL of an [echoHandler].
func startEchoHandler(t *testing.T) string {
	t.Helper()
	handler := httptest.NewServer(echoHandler())
	t.Cleanup(handler.Close)
	return handler.URL
}

// echoHandler returns each push as a broadcast.
func echoHandler() http.Handler {
	routes := http.NewServeMux()
	routes.HandleFunc("POST /push", func(w http.ResponseWriter, r *http.Request) {
		var push struct {
			Payload json.RawMessage `json:"payload"`
		}
		if err := json.NewDecoder(r.Body).Decode(&push); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"reply":{"status":"ok"},"broadcasts":[{"event":{"name":"bench","payload":%s}}]}`, push.Payload)
	})
	return routes
}

// sender is a client with one channel that waits for the reply to each push.
type sender struct {
	socket     *wsclient.Conn
	topic      string
	broadcasts int // that it has received
}

func joinSender(t *testing.T, edge, topic, params string) *sender {
	t.Helper()
	socket, err := wsclient.Open(t.Context(), edge)
	check(t, err)
	t.Cleanup(func() { socket.Close() })
	from := &sender{socket: socket, topic: topic}
	check(t, from.push("1", "phx_join", params))
	return from
}

func (s *sender) push(ref, event, payload string) error {
	s.socket.SetDeadline(time.Now().Add(time.Minute))
	if err := s.socket.Text(fmt.Sprintf(`["1",%q,%q,%q,%s]`, ref, s.topic, event, payload)); err != nil {
		return err
	}
	for {
		switch _, frame, err := s.socket.Read(); {
		case err != nil:
			return err
		case roundOf(frame) > 0:
			s.broadcasts++
		case bytes.Contains(frame, []byte(`"status":"ok"`)):
			return nil
		default:
			return fmt.Errorf("%s: received %s", event, frame)
		}
	}
}

// senders has one sender for each topic.
type senders map[string]*sender

func joinSenders(t *testing.T, s *server, topics int, params string) senders {
	t.Helper()
	all := senders{}
	for i := range topics {
		all[topicName(i)] = joinSender(t, s.listen[(i+1)%len(s.listen)], topicName(i), params)
	}
	return all
}

// backend publishes with pushes.
func (all senders) backend(ref func() string) backend {
	return func(_ context.Context, topic, payload string) error { return all[topic].push(ref(), "bench", payload) }
}
