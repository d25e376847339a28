//go:build e2e

package compose

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestFleet starts the fleet once. Then it runs upgrades and faults one after the other,
// while clients are connected.
func TestFleet(t *testing.T) {
	t.Parallel()
	e := startEngine(t)
	e.importHAProxy(t)
	e.loadFleetImages(t)
	s := up(t, e)
	for service, n := range map[string]int{"router": 3, "presence": 2, "edge": 3} {
		s.healthy(t, service, n)
	}
	s.agreed(t, 3, 3)
	c := gather(t, startNode(t), s.address, hall, 60)
	for _, step := range []struct {
		name string
		run  func(*testing.T, *stack, group)
	}{
		{"clients of three edges exchange messages", spread},
		{"a backend decides about rooms", chat},
		{"containers cannot write files", readOnly},
		{"a caller without a certificate is rejected", refused},
		{"certificates are renewed", renewed},
		{"a router is upgraded", upgradeRouter},
		{"a router loses its network for a while", cutRouter},
		{"a faulty change is rejected", rejectChange},
		{"a new edge gets its share", addEdge},
		{"all containers are replaced in turn", replaceFleet},
		{"histories in Valkey survive a crash", addValkey},
		{"two sites share a Redis server", connectSites},
		{"one container serves alone", func(t *testing.T, s *stack, _ group) { serveAlone(t, s.engine) }},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.run(t, s, c) }) {
			break // later steps depend on this one
		}
	}
}

func spread(t *testing.T, s *stack, c group) {
	eventually(t, 30*time.Second, "each edge has a third of the clients", func() error {
		shares, err := s.shares(t)
		if err != nil {
			return err
		}
		if len(shares) != 3 || slices.ContainsFunc(shares, func(e share) bool { return e.Connections < len(c)/5 }) {
			return fmt.Errorf("%+v", shares)
		}
		return nil
	})
	c.talk(t, "at the beginning")
}

func chat(t *testing.T, s *stack, c group) {
	var room group
	for _, name := range []string{"ada", "bob"} {
		room = append(room, c[0].node.visit(t, s.address, "room:lobby", map[string]string{"name": name}))
	}
	room.present(t)
	if err := room[0].send("say", "hello"); err != nil {
		t.Fatal(err)
	}
	if err := room.receive(10*time.Second, "hello"); err != nil {
		t.Error(err)
	}
	for _, v := range room {
		v.leave(t)
	}
}

func readOnly(t *testing.T, s *stack, _ group) {
	for _, service := range []string{"router", "presence", "edge", "chat", "balancer"} {
		const what = "{{.HostConfig.ReadonlyRootfs}} {{.HostConfig.CapDrop}} {{.Config.User}} {{.HostConfig.RestartPolicy.Name}}"
		user := "65532:65532"
		if service == "balancer" {
			user = "99:99"
		}
		for _, id := range s.containers(t, service) {
			if got, want := s.docker(t, "inspect", "--format", what, id), "true [ALL] "+user+" unless-stopped"; got != want {
				t.Errorf("%s: got %s, want %s", service, got, want)
			}
		}
	}
}

// refused checks that gRPC calls need a certificate, and that only one container can read
// the key of the authority.
func refused(t *testing.T, s *stack, _ group) {
	run := []string{"run", "--rm", "-T", "-e", "SKEIN_TLS_CERT=", "-e", "SKEIN_TLS_KEY="}
	for name, without := range map[string][]string{"certificate": nil, "TLS": {"-e", "SKEIN_TLS_CA=", "-e", "SKEIN_TLS_SERVER_NAME="}} {
		if out, err := s.tryCompose(t.Context(), slices.Concat(run, without, []string{"skein", "members"})...); err == nil {
			t.Errorf("accepted a caller without %s: %s", name, out)
		} else if !strings.Contains(err.Error(), "cannot reach a router") {
			t.Error(err)
		}
	}
	for id := range strings.FieldsSeq(s.compose(t, "ps", "-a", "-q")) {
		what := s.docker(t, "inspect", "--format", "{{.Config.Image}} {{.Config.Env}} {{range .Mounts}}{{.Destination}}:{{.RW}} {{end}}", id)
		keys := strings.HasPrefix(what, "skein:")
		if strings.Contains(what, "SKEIN_INSECURE") || !keys && (strings.Contains(what, "/certs:true") || strings.Contains(what, "/authority")) {
			t.Errorf("a container has too many rights: %s", what)
		}
	}
}

// renewed creates new certificates with another host name. Services must use them without
// a restart, and no client may be disconnected.
func renewed(t *testing.T, s *stack, c group) {
	before := c.lost()
	for job, name := range map[string]string{
		"keys-router": "router", "keys-presence": "presence", "keys-edge": "edge", "keys": "operator",
	} {
		var certs []struct{ Name, Did string }
		out := s.compose(t, "run", "--rm", "-T", "--no-deps", job, name, "--san="+newName, "--output=json")
		if err := json.Unmarshal([]byte(out), &certs); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		if got, want := fmt.Sprint(certs), "[{ca kept} {"+name+" renewed}]"; got != want {
			t.Errorf("%s has done %s, want %s", job, got, want)
		}
	}
	eventually(t, 30*time.Second, "a router uses its new certificate", func() error {
		_, err := s.tryCompose(t.Context(), "run", "--rm", "-T", "-e", "SKEIN_TLS_SERVER_NAME="+newName, "skein", "members")
		return err
	})
	s.agreed(t, 3, 3)
	c.talk(t, "with new certificates")
	c.stayed(t, before, "certificates were renewed")
}

// newName is a host name that the first certificates do not contain.
const newName = "renewed.internal"

// replace stops a container and starts a new one, as for an upgrade.
func (s *stack) replace(t *testing.T, service string) {
	t.Helper()
	old := s.containers(t, service)
	s.docker(t, "stop", old[0])
	s.docker(t, "rm", old[0])
	s.compose(t, "up", "-d", "--no-build", "--no-recreate", "--no-deps", "--scale", fmt.Sprintf("%s=%d", service, len(old)), service)
	s.healthy(t, service, len(old))
}

func upgradeRouter(t *testing.T, s *stack, c group) {
	before := c.lost()
	speeches := speak(t, c[0], "said")
	s.replace(t, "router")
	s.agreed(t, 3, 3)
	texts := speeches()
	c.talk(t, "with another router")
	c.stayed(t, before, "a router was replaced")
	if err := c.receive(5*time.Second, texts...); err != nil {
		t.Errorf("%v of %d messages that were sent while a router was replaced", err, len(texts))
	}
}

func cutRouter(t *testing.T, s *stack, c group) {
	before := c.lost()
	id := s.containers(t, "router")[0]
	network := s.project + "_mesh"
	address := s.docker(t, "inspect", "--format", `{{(index .NetworkSettings.Networks "`+network+`").IPAddress}}`, id)
	s.docker(t, "network", "disconnect", network, id)
	s.agreed(t, 2, 3)
	c.talk(t, "while a router has no network")
	s.docker(t, "network", "connect", "--ip", address, "--alias", "router", network, id)
	s.agreed(t, 3, 3)
	c.talk(t, "after the router is connected again")
	c.stayed(t, before, "a router had no network")
}

func addEdge(t *testing.T, s *stack, c group) {
	s.compose(t, "up", "-d", "--no-build", "--no-recreate", "--no-deps", "--scale", "edge=4", "edge")
	s.healthy(t, "edge", 4)
	eventually(t, 3*time.Minute, "four edges have a quarter each", func() error {
		shares, err := s.shares(t)
		if err != nil {
			return err
		}
		if len(shares) != 4 {
			return errors.New("presence does not list four edges")
		}
		for _, e := range shares {
			if e.Connections < len(c)/4-2 || e.Connections > len(c)/4+2 {
				return fmt.Errorf("%+v", shares)
			}
		}
		return nil
	})
	s.agreed(t, 3, 4)
	c.present(t)
	c.talk(t, "on four edges")
}
