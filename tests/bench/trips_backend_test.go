//go:build bench && linux

package bench

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"testing"
	"time"
)

// The history that backends read has 256 KiB.
const (
	pageTopic    = "paged:1"
	pageMessages = 64
)

// backendWorld is one server with a distant backend. The drivers and [overAPI] have the same commands:
//
//	publish BYTES   publishes a payload of this size
//	keyed           publishes a message with an idempotency key
//	history COUNT   reads so many messages of pageTopic
type backendWorld struct {
	t   *testing.T
	run func(command string) float64
}

func backendTrips() tripTable {
	type world = backendWorld
	each := func(pause time.Duration, command string) func(world) float64 {
		return func(w world) float64 {
			w.run("publish 0")
			return after(w.t, pause, func() float64 { return w.run(command) })
		}
	}
	once := func(command string) func(world) float64 {
		return func(w world) float64 { return w.run(command) }
	}

	largeRead := fmt.Sprint("history ", pageMessages)

	return distance[world]{
		title:    "link from a backend",
		variants: []string{"Go", "Node", "HTTP API"},
		start:    startBackendWorld,
		operations: []operation[world]{
			{"the first publish", limits(3, 3, 2), 0, once("publish 0")},
			{"a publish among others", limits(1), 0, each(50*time.Millisecond, "publish 0")},
			{"a publish after 6 s without calls", limits(1), 0, each(6*time.Second, "publish 0")},
			{"the same with an idempotency key, after 35 s", limits(1), 0, each(35*time.Second, "keyed")},
			{"a read of a history after 6 s", limits(1), 0, each(6*time.Second, "history 1")},
			{"the same after " + longPauseText(), limits(1), 1, each(*longPause, "history 1")},
			{"the first read of 256 KiB", limits(1), 0, once(largeRead)},
			{"later reads of 256 KiB", limits(1), 0, each(50*time.Millisecond, largeRead)},
			{"a publish of 256 KiB", limits(1), 0, each(50*time.Millisecond, fmt.Sprint("publish ", 256<<10))},
		},
	}
}

func startBackendWorld(t *testing.T, c contender, variant string) (backendWorld, bool) {
	needsLibrary := variant != "HTTP API"
	if needsLibrary && c.source == "" {
		return backendWorld{}, false
	}

	var s *server
	if c == centrifugo {
		s = startDistantNode(t)
	} else {
		s = c.serve(t, tripRules)
	}
	check(t, newAPI(t, dialectOf(c), s.http[0]).fill(pageTopic, pageMessages, payloadWith(4<<10)))

	switch variant {
	case "Go":
		return backendWorld{t, startGoDriver(t, c, newLink(t, s.grpc).address).run}, true
	case "Node":
		return backendWorld{t, startNodeDriver(t, c, "node.mjs", newLink(t, s.grpc).address).run}, true
	default:
		return backendWorld{t, overAPI(t, c, newAPI(t, dialectOf(c), newLink(t, s.http[0]).address))}, true
	}
}

// overAPI runs the commands of a [backendWorld] over HTTP.
func overAPI(t *testing.T, c contender, a api) func(string) float64 {
	return func(command string) float64 {
		var name string
		var n int
		fmt.Sscan(command, &name, &n) // not all commands have a number

		path, body, _ := a.protocol.publish("kept:1", payloadWith(n), "")
		wanted := 0 // messages in the response
		switch {
		case name == "keyed":
			body = fmt.Sprintf(`{"idempotency_key":%q,%s`, rand.Text(), body[1:])
		case name == "history" && c == centrifugo:
			path, body, wanted = "/api/history", fmt.Sprintf(`{"channel":%q,"limit":%d}`, pageTopic, n), n
		case name == "history":
			path, body, wanted = fmt.Sprintf("/v1/history?topic=%s&page_size=%d", pageTopic, n), "", n
		}

		return tripsOf(func() {
			response, err := a.call(path, body)
			check(t, err)
			if got := bytes.Count(response, []byte(`"text"`)); got != wanted {
				t.Fatalf("%s: got %d messages, want %d", command, got, wanted)
			}
		})
	}
}
