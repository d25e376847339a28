//go:build bench && linux

package bench

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// resumes kills an edge whose clients have a token and five topics, which five clients share. Each
// has missed one message of each topic, and resumes on another edge.
func resumes(t *testing.T, c contender) []figure {
	if c.folder == "" {
		return nil
	}
	secret, file := rand.Text()+"!"+rand.Text(), filepath.Join(t.TempDir(), "secret")
	check(t, os.WriteFile(file, asJWK(secret), 0o600))
	s := c.start(t, setup{edges: 2, config: withHistory, flags: []string{"--connect", "token", "--token-keys", file}})
	a := connect(t, population{
		Edges: s.listen[:1], Standby: s.listen[1], Sockets: sized(10_000), PerTopic: 5, Joins: 5, Concurrency: 500, Secret: secret, Resume: true,
	})
	call := overGRPC(t, s)
	a.broadcast(t, 1, call)

	killed := s.edges[0]
	s.edges = s.edges[1:]
	check(t, killed.Cmd.Process.Signal(syscall.SIGSTOP)) // so that its clients miss the next round
	a.publish(t, 1, call)
	each := s.measure(t, a.Sockets, func() {
		killed.Kill(t)
		a.await(t, "all clients have resumed", func(n counts) bool { return n.Interrupted >= a.Sockets*a.Joins && a.complete(n) })
		a.awaitAll(t)
	})
	a.broadcast(t, 1, call) // follows any duplicate of the replay
	return []figure{{name: "all have resumed, s", value: float64(a.Sockets) / each.perSecond}, {name: "CPU per client, us", value: each.micros}}
}
