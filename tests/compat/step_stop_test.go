//go:build e2e

package compat

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/client"
	"github.com/skein-mesh/skein/tests/redistest"
)

// What a client that resumes learns about the message that a handler has published during a stop.
const (
	lateReceived = "it receives the message"
	lateGap      = "it learns of a gap"
	lateRefused  = "the publish fails, and it learns of a gap"
	lateMissed   = "the publish fails, and it misses the message without a gap"
)

func TestStepHandlersPublishDuringAStop(t *testing.T) {
	t.Parallel()
	outcomes := []string{lateReceived, lateGap, lateRefused, lateMissed}
	inRedis := upgradeStep{outcomes: outcomes, before: lateReceived, after: lateMissed, now: lateReceived}
	inMemory := upgradeStep{outcomes: outcomes, before: lateGap, after: lateRefused, now: lateGap}
	for name, c := range map[string]struct {
		step upgradeStep
		lateHandler
	}{
		"push over HTTP with Redis":  {inRedis, lateHandler{"/push", publishOnce, true}},
		"leave over gRPC with Redis": {inRedis, lateHandler{"/leave", publishWithRetries, true}},
		"push over gRPC in memory":   {inMemory, lateHandler{"/push", publishWithRetries, false}},
		"leave over HTTP in memory":  {inMemory, lateHandler{"/leave", publishOnce, false}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c.step.check(t, c.restart)
		})
	}
}

// lateHandler publishes in one route, after a stop has disconnected a reader.
type lateHandler struct {
	route   string
	publish func(context.Context, *server) error
	redis   bool
}

func publishOnce(_ context.Context, s *server) error {
	message := strings.NewReader(`{"topic":"room:1","event":"late"}`)
	resp, err := http.Post("http://"+s.http+"/v1/publish", "application/json", message)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return errors.New(resp.Status)
	}
	return nil
}

func publishWithRetries(ctx context.Context, s *server) error {
	c, err := client.New([]string{s.grpc}, client.Options{})
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.Publish(ctx, "room:1", "late", nil)
	return err
}

func (h lateHandler) restart(t *testing.T, programs string) string {
	var s *server
	called, disconnected, published := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		if r.URL.Path == h.route {
			close(called)
			<-disconnected
			ctx, cancel := context.WithTimeout(r.Context(), 10*time.Second)
			defer cancel()
			published <- h.publish(ctx, s)
		}
		io.WriteString(w, "{}")
	}))
	defer app.Close()
	store := "memory"
	if h.redis {
		store = redistest.Start(t).Address()
	}
	s = newServer(t, programs, fmt.Sprintf(`
history_store: %q
drain_deadline: 1s
namespaces:
  - {topics: "room:*", history: {size: 10}}
  - {topics: work, push: handler, handler: %q, timeout: 1m}
`, store, app.URL))
	s.Start(t)
	reader, writer := connect(t, s.edge(), ""), connect(t, s.edge(), "")
	joined := exchange(t, reader, `["1","1","room:1","phx_join",{"_skein":""}]`, 1)[0]
	cursor := regexp.MustCompile(`"cursor":("[^"]+")`).FindStringSubmatch(joined)[1]
	exchange(t, writer, `["1","1","work","phx_join",{}]`, 1)
	if h.route == "/push" {
		exchange(t, writer, `["1","2","work","say",{}]`, 0)
		<-called
	}
	go writer.Ending(time.Minute)
	go func() {
		reader.Ending(time.Minute)
		close(disconnected)
	}()
	s.Restart(t)
	err := <-published

	reader = connect(t, s.edge(), "")
	reply := exchange(t, reader, `["1","1","room:1","phx_join",{"_skein":`+cursor+`}]`, 1)[0]
	switch gap := strings.Contains(reply, `"recovered":false`); {
	case gap && err == nil:
		return lateGap
	case gap:
		return lateRefused
	}
	call(t, http.MethodPost, s.http+"/v1/publish", `{"topic":"room:1","event":"last"}`)
	for {
		_, frame, failure := reader.Read()
		switch {
		case failure != nil:
			t.Fatal(failure)
		case strings.Contains(string(frame), `"late"`):
			return lateReceived
		case strings.Contains(string(frame), `"last"`) && err != nil:
			return lateMissed
		case strings.Contains(string(frame), `"last"`):
			return "the publish succeeds, and it misses the message without a gap"
		}
	}
}
