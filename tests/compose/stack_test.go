//go:build e2e

package compose

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"
)

// stack is the running fleet of deploy/compose.
type stack struct {
	*engine

	project string   // prefix of container names
	files   []string // compose files; later ones override earlier ones
}

// up starts all services that need no registry. They stop with the
// test.
func up(t *testing.T, e *engine) *stack {
	t.Helper()
	s := &stack{e, "skein-test", []string{folder + "/compose.yaml", "testdata/override.yaml"}}
	e.env = append(e.env, "SKEIN_PUBLISH="+freeAddress(t), "SKEIN_PUBLISH_DASHBOARD="+freeAddress(t), "SKEIN_LOG_LEVEL=warn",
		"SKEIN_NOFILE=4096", "SKEIN_MAX_CLIENTS=1000") // works on any machine
	t.Cleanup(func() {
		// The context of the test has already ended here.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), 2*time.Minute)
		defer cancel()
		if t.Failed() {
			logs, err := s.tryCompose(ctx, "logs", "--no-color", "--tail", "25")
			t.Logf("logs of the containers: %v\n%s", err, logs)
		}
		if _, err := s.tryCompose(ctx, "down", "--volumes", "--timeout", "1", "--remove-orphans"); err != nil {
			t.Error(err)
		}
	})
	s.compose(t, "up", "-d", "--no-build")
	return s
}

func (s *stack) args(args ...string) []string {
	all := []string{"--project-name", s.project}
	for _, file := range s.files {
		all = append(all, "--file", file)
	}
	return append(all, args...)
}

// tryCompose runs Compose on the stack, and returns its output.
func (s *stack) tryCompose(ctx context.Context, args ...string) (string, error) {
	return s.try(ctx, root+"/.ci/tool", append([]string{"docker-compose-2"}, s.args(args...)...)...)
}

// compose is [stack.tryCompose] for a command that must succeed.
func (s *stack) compose(t *testing.T, args ...string) string {
	t.Helper()
	out, err := s.tryCompose(t.Context(), args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// containers returns the ids of the containers of a service.
func (s *stack) containers(t *testing.T, service string) []string {
	t.Helper()
	return strings.Fields(s.compose(t, "ps", "-a", "-q", service))
}

// healthy waits until a service has the wanted number of containers, and all of them are
// healthy.
func (s *stack) healthy(t *testing.T, service string, want int) {
	t.Helper()
	eventually(t, time.Minute, service+" is healthy", func() error {
		ids := s.containers(t, service)
		if len(ids) != want {
			return fmt.Errorf("%d containers, want %d", len(ids), want)
		}
		for _, id := range ids {
			if state := s.docker(t, "inspect", "--format", "{{.State.Health.Status}}", id); state != "healthy" {
				return fmt.Errorf("container %s is %s", id[:12], state)
			}
		}
		return nil
	})
}

// skein runs a command of skein in the fleet, and decodes its JSON output.
func (s *stack) skein(t *testing.T, into any, args ...string) error {
	t.Helper()
	out, err := s.tryCompose(t.Context(), append([]string{"run", "--rm", "-T", "skein"}, append(args, "--output", "json")...)...)
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(out), into)
}

// agreed waits until all routers are ready and have the same view, and all edges are
// connected to each of them.
func (s *stack) agreed(t *testing.T, routers, edges int) {
	t.Helper()
	eventually(t, time.Minute, fmt.Sprintf("%d routers agree", routers), func() error {
		var m struct {
			Agree   bool
			Routers []struct {
				ID, State, View string
				Edges           int
			}
		}
		if err := s.skein(t, &m, "members"); err != nil {
			return err
		}
		ready := 0
		for _, r := range m.Routers {
			if r.State == "ready" {
				ready++
				if r.Edges != edges {
					return fmt.Errorf("%d edges at router %s", r.Edges, r.ID)
				}
			}
		}
		if !m.Agree || ready != routers {
			return fmt.Errorf("agree %v: %+v", m.Agree, m.Routers)
		}
		return nil
	})
}

// freeAddress returns a loopback address with a free port.
func freeAddress(t *testing.T) string {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = listener.Close() }() // only checks that the port is free
	return listener.Addr().String()
}
