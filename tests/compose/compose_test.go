//go:build e2e

package compose

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestFleet checks the rights, the certificates and the volumes of the supplied fleet. TestReadme and TestProject change
// fleets while clients are connected.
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

	for _, step := range []struct {
		name string
		run  func(*testing.T, *stack)
	}{
		{"containers cannot write files", readOnly},
		{"a caller without a certificate is rejected", refused},
		{"certificates are renewed", renewed},
		{"a faulty change is rejected", rejectChange},
		{"histories in Valkey survive a crash", addValkey},
		{"one container serves alone", func(t *testing.T, s *stack) { serveAlone(t, s.engine) }},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.run(t, s) }) {
			break // later steps depend on this one
		}
	}
}

func readOnly(t *testing.T, s *stack) {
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
func refused(t *testing.T, s *stack) {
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

// renewed creates new certificates with another host name. Services must use them without a restart.
func renewed(t *testing.T, s *stack) {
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
}

// newName is a host name that the first certificates do not contain.
const newName = "renewed.internal"
