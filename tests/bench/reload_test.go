//go:build bench && linux

package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/wsclient"
)

// reloads measures how long deliveries pause while an edge with 15,000 sockets checks their tokens
// against a stricter rule. One further client sends a message as soon as it has received the last.
func reloads(t *testing.T, c contender) []figure {
	if c.name != "Skein" {
		return nil
	}
	secret, folder := strings.Repeat("secret-", 6), t.TempDir()
	keys, file := filepath.Join(folder, "keys"), filepath.Join(folder, "edge.yaml")
	configure := func(join string) {
		check(t, os.WriteFile(file, fmt.Appendf(nil, "namespaces: [{topics: 'room:*', join: %s, push: relay}, {topics: probe, join: open, push: relay}]\n", join), 0o600))
	}
	check(t, os.WriteFile(keys, asJWK(secret), 0o600))
	configure("open")
	s := c.start(t, setup{flags: []string{"--config", file, "--connect", "open", "--token-keys", keys, "--pushes-per-second", "0"}})
	a := connect(t, population{Edges: s.listen, Sockets: sized(15_000), PerTopic: 10, Joins: 1, Concurrency: 50, Secret: secret})
	probe, err := wsclient.Open(t.Context(), s.listen[0])
	check(t, err)
	defer probe.Close()
	exchange := func(event string, frames int) {
		check(t, probe.Text(`["1","1","probe","`+event+`",{}]`))
		for range frames {
			_, _, err := probe.Read()
			check(t, err)
		}
	}
	longest := func() (millis float64) {
		for end := time.Now().Add(2 * time.Second); time.Now().Before(end); {
			millis = max(millis, 1000*seconds(func() { exchange("e", 2) }))
		}
		return millis
	}
	exchange("phx_join", 1)
	defer s.profile(t)()
	usual := longest()
	configure("token")
	check(t, s.edges[0].Cmd.Process.Signal(syscall.SIGHUP))
	during := longest()
	if n := a.counts(t); n.Interrupted > 0 || !strings.Contains(s.edges[0].Output.String(), `.join`) {
		t.Fatalf("the reload is not complete, or has interrupted clients: %+v", n)
	}
	return []figure{{name: "longest pause without a reload, ms", value: usual}, {name: "longest pause during a reload, ms", value: during}}
}
