//go:build e2e

package compose

import (
	"context"
	"fmt"
	"testing"
	"time"
)

// hall is the topic that all visitors join. The demo relays its pushes, and keeps no history of it.
const hall = "verify:hall"

// group is a group of visitors in the same topic.
type group []*visitor

// gather starts visitors that join a topic, and waits until all have joined.
func gather(t *testing.T, n *node, address, topic string, size int) group {
	t.Helper()
	var c group
	for range size {
		c = append(c, n.visit(t, address, topic, map[string]string{}))
	}
	c.present(t)
	return c
}

// await is [node.await].
func (c group) await(within time.Duration, check func() error) error {
	return c[0].node.await(within, check)
}

// present waits until all visitors have joined.
func (c group) present(t *testing.T) {
	t.Helper()
	if err := c.await(time.Minute, func() error {
		for _, v := range c {
			if !v.joined {
				return fmt.Errorf("visitor %d has not joined: %q", v.id, v.notes)
			}
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
}

// talk lets some visitors at different edges send a message, and waits until all visitors
// have received it. Each attempt uses another text.
func (c group) talk(t *testing.T, about string) {
	t.Helper()
	for _, speaker := range []int{0, len(c) / 3, 2 * len(c) / 3} {
		attempt := 0
		eventually(t, 30*time.Second, "all visitors receive the message sent "+about, func() error {
			attempt++
			text := fmt.Sprintf("%s, %d, %d", about, speaker, attempt)
			if err := c[speaker].send("said", text); err != nil {
				return err
			}
			return c.receive(2*time.Second, text)
		})
	}
}

// receive waits until all visitors have received the texts.
func (c group) receive(within time.Duration, texts ...string) error {
	return c.await(within, func() error {
		for _, v := range c {
			for _, text := range texts {
				if !v.received[text] {
					return fmt.Errorf("visitor %d has not received %q", v.id, text)
				}
			}
		}
		return nil
	})
}

// lost returns how many times channels of the group were closed so far.
func (c group) lost() int {
	c[0].node.mu.Lock()
	defer c[0].node.mu.Unlock()
	sum := 0
	for _, v := range c {
		sum += v.lost
	}
	return sum
}

// stayed fails the test if a channel was closed since lost returned before.
func (c group) stayed(t *testing.T, before int, while string) {
	t.Helper()
	now := c.lost()
	if now == before {
		return
	}
	t.Errorf("%d channels were closed while %s", now-before, while)
	c[0].node.mu.Lock()
	defer c[0].node.mu.Unlock()
	for _, v := range c {
		if v.lost > 0 {
			t.Logf("the channel of visitor %d was closed %d times: %q", v.id, v.lost, v.notes)
		}
	}
}

// speak lets a visitor send ten messages per second. The returned function stops it,
// waits until all messages are accepted, and returns their texts.
func speak(t *testing.T, v *visitor, event string) (stop func() []string) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	lines, failed := make(chan []string, 1), make(chan error, 1)
	go func() {
		var texts []string
		var err error
		tick := time.NewTicker(100 * time.Millisecond)
		defer tick.Stop()
		for ctx.Err() == nil && err == nil {
			text := fmt.Sprintf("speech %d", len(texts))
			err = v.send(event, text)
			texts = append(texts, text)
			select {
			case <-ctx.Done():
			case <-tick.C:
			}
		}
		lines <- texts
		failed <- err
	}()
	return func() []string {
		t.Helper()
		cancel()
		texts := <-lines
		if err := <-failed; err != nil {
			t.Fatal(err)
		}
		if err := v.node.await(15*time.Second, func() error { return v.accepted(texts) }); err != nil {
			t.Fatal(err)
		}
		return texts
	}
}

// accepted returns an error if a text was not accepted. The caller holds the lock of the
// node.
func (v *visitor) accepted(texts []string) error {
	for _, text := range texts {
		if accepted, answered := v.replied[text]; !accepted {
			return fmt.Errorf("%q of %d texts was not accepted; results: %v", text, len(texts), answered)
		}
	}
	return nil
}
