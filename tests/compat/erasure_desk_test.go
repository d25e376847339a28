//go:build e2e

package compat

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/skein-mesh/skein/client"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/traffic"
	"github.com/skein-mesh/skein/tests/wsclient"
)

// desk is a fleet whose users paste secrets into the topics of skein verify, which checks all other messages.
type desk struct {
	*fleet
	t       *testing.T
	backend *client.Client
	traffic *traffic.Traffic
	topics  []string
}

// secret is a message that was acknowledged.
type secret struct {
	topic, key string
	before     string // the cursor of a client that has missed it
}

func (s secret) message() client.Message {
	payload := map[string]string{"text": password + s.key}
	return client.Message{Topic: s.topic, Event: "pasted", Payload: payload, IdempotencyKey: s.key}
}

func startDesk(t *testing.T, programs, config string) *desk {
	t.Helper()
	f := startFleet(t, programs, config)
	backend, err := client.New(f.grpc, client.Options{Timeout: process.Patience})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { backend.Close() })

	d := &desk{fleet: f, t: t, backend: backend}
	d.traffic = traffic.Start(t, "--resume", "--topics", "24", "--subscribers", "4",
		"--edge", strings.Join(f.clients, ","), "--router", strings.Join(f.grpc, ","))
	process.Eventually(t, process.Patience, "each topic has one owner", func() bool {
		d.topics = slices.Concat(traffic.Topics(t, f.grpc[0], ""), traffic.Topics(t, f.grpc[1], ""))
		return len(d.topics) == 24
	})
	return d
}

// paste publishes a secret to each topic.
func (d *desk) paste() (all []secret) {
	d.t.Helper()
	for _, topic := range d.topics {
		all = append(all, d.pasteInto(topic))
	}
	return all
}

func (d *desk) pasteInto(topic string) secret {
	s := secret{topic: topic, key: rand.Text(), before: d.history(topic).Cursor}
	d.retry(s)
	return s
}

// retry publishes a secret with its key.
func (d *desk) retry(s secret) {
	if _, err := d.backend.PublishMessage(d.t.Context(), s.message()); err != nil {
		d.t.Error(err)
	}
}

func (d *desk) history(topic string) client.History {
	h, err := d.backend.History(d.t.Context(), client.HistoryQuery{Topic: topic, Limit: 1000})
	if err != nil {
		d.t.Error(err)
	}
	return h
}

// eraseAll clears the topic of each secret, lets its publisher retry, and looks for it.
func (d *desk) eraseAll(secrets []secret) {
	for _, s := range secrets {
		if _, err := d.backend.ClearHistory(d.t.Context(), s.topic); err != nil {
			d.t.Error(err)
		}
		d.retry(s)
		d.checkGone(s)
	}
}

// whileErasing pastes and erases one secret after the other during a change, and looks for all of them afterwards.
func (d *desk) whileErasing(change func()) {
	ctx, stop := context.WithCancel(d.t.Context())
	var erased []secret
	var erasing sync.WaitGroup
	erasing.Go(func() {
		for range wait.Ticks(ctx, 20*time.Millisecond) {
			s := d.pasteInto(d.topics[len(erased)%len(d.topics)])
			d.eraseAll([]secret{s})
			erased = append(erased, s)
		}
	})
	defer func() {
		stop()
		erasing.Wait()
		d.t.Logf("%d erasures during the change", len(erased))
		d.checkGone(erased...)
	}()
	change()
}

// checkGone looks for secrets as a backend that reads the history, and as a client that was offline.
func (d *desk) checkGone(secrets ...secret) {
	for _, s := range secrets {
		for _, m := range d.history(s.topic).Messages {
			if strings.Contains(fmt.Sprintf("%s", m.Payload), s.key) {
				d.t.Errorf("the history of %s has an erased message at %s", s.topic, m.Cursor)
			}
		}

		frames, err := d.resume(s)
		if err != nil || !strings.Contains(frames, `"recovered":false`) || strings.Contains(frames, s.key) {
			d.t.Errorf("a client that resumes %s at %s got %s, %v", s.topic, s.before, frames, err)
		}
	}
}

// resume returns the frames of all attempts to join. Like a client, it tries again while the topic is unavailable,
// as it can be just after its router's crash.
func (d *desk) resume(s secret) (frames string, _ error) {
	ctx, cancel := context.WithTimeout(d.t.Context(), process.Patience)
	defer cancel()

	for {
		attempt, err := d.join(s)
		frames += attempt
		refused := strings.Contains(attempt, `{"reason":"unavailable"},"status":"error"`)
		if err != nil || !refused {
			return frames, err
		}
		if !wait.Sleep(ctx, 200*time.Millisecond) {
			return frames, ctx.Err()
		}
	}
}

// join sends the cursor from before a secret, and returns the frames up to a heartbeat after the reply.
func (d *desk) join(s secret) (frames string, _ error) {
	conn, err := wsclient.Open(d.t.Context(), d.clients[0])
	if err != nil {
		return "", err
	}
	defer conn.Close()

	join := fmt.Sprintf(`["1","1",%q,"phx_join",{"_skein":{"since":%q}}]`, s.topic, s.before)
	for replies, request := range []string{join, `[null,"2","phoenix","heartbeat",{}]`} {
		if err := conn.Text(request); err != nil {
			return frames, err
		}
		for strings.Count(frames, "phx_reply") == replies {
			_, frame, err := conn.Read()
			if err != nil {
				return frames, err
			}
			frames += string(frame)
		}
	}
	return frames, nil
}

// finish checks that the clients of the same topics have lost nothing silently.
func (d *desk) finish() {
	d.t.Helper()
	r := d.traffic.Finish(d.t)
	d.t.Logf("%d refetches", r.Reloads)
	if !r.OK {
		d.t.Error(r.Summary)
	}
}
