//go:build e2e

package handlers

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
)

const (
	crowdClients = 12
	pushesOfEach = 40
)

// In a race, a server usually closes before it has recorded the push, which would hide a repetition. Here, it drops
// reused connections after it has recorded their pushes. Before that, many calls share the connections to one URL.
func TestConcurrentPushesGetTheirOwnResponsesAndArriveOnce(t *testing.T) {
	for _, s := range servers {
		if s.scheme != "grpc" && !s.closes {
			t.Run(s.name, func(t *testing.T) {
				t.Parallel()
				b := s.start(t)
				for _, side := range untraced.start(t, b, []string{"crowd"}) {
					pushInCrowd(t, b, side)
				}
			})
		}
	}
}

func pushInCrowd(t *testing.T, b *backend, s *side) {
	var crowd []*client
	for i := range crowdClients {
		c := s.connect(t, "crowd")
		c.topic = fmt.Sprint("crowd:", i)
		crowd = append(crowd, c)
	}
	for _, c := range crowd[1:] {
		c.expect("phx_join", script{})
	}
	crowd[0].prepare(b)

	var results sync.Map
	together(crowd, func(i int, c *client) {
		random := rand.New(rand.NewPCG(*seed, uint64(i)))
		for n := range pushesOfEach {
			id := fmt.Sprintf("push-%d-%d", i, n)
			frame := c.expect(id, echo(id, random))
			results.Store(id, succeeded(frame))
			if !strings.Contains(frame, `"response":"`+id+`"`) {
				t.Errorf("%s: %s got the response of another: %s", s.name, id, frame)
			}
		}
	})

	together(crowd, func(i int, c *client) {
		id := fmt.Sprint("dropped-", i)
		frame := c.call(c.topic, id, script{Drop: true})
		results.Store(id, succeeded(frame))
	})

	checkArrivals(t, b.requests(t, s), &results)
	s.processes[0].Kill(t) // a stop would only add the calls for leaves
}

// echo returns a script whose reply is id. Some of its requests are large, and some of its responses have chunks.
func echo(id string, random *rand.Rand) script {
	body := `{"reply":{"status":"ok","response":"` + id + `"}}`
	s := respond(200, body)
	if random.IntN(4) == 0 {
		s = script{Status: 200, Parts: chunks(body)}
	}
	if random.IntN(8) == 0 {
		s.Padding = strings.Repeat("x", random.IntN(50_000))
	}
	return s
}
