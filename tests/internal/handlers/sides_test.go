//go:build e2e

package handlers

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/internal/rerun"
	"github.com/skein-mesh/skein/tests/namespaces"
	"github.com/skein-mesh/skein/tests/process"
)

// The tests have a network of their own, so the release is built first.
func TestMain(m *testing.M) {
	if os.Getenv(rerun.Inside) == "" {
		if _, err := lastRelease(); err != nil {
			fmt.Fprintln(os.Stderr, "build the last release:", err)
			os.Exit(1)
		}
	}
	os.Exit(namespaces.Run(m))
}

// lastRelease returns the folder with the programs of the last release.
func lastRelease() (string, error) {
	if chosen := os.Getenv("SKEIN_RELEASED_BIN"); chosen != "" {
		return chosen, nil
	}
	build := exec.Command(process.Root() + "/.ci/baselines")
	build.Stderr = os.Stderr
	folder, err := build.Output()
	return strings.TrimSpace(string(folder)) + "/bin", err
}

// setup is a way to run Skein.
type setup struct {
	name       string
	fleet      bool
	traceRatio int
}

var (
	traced   = setup{name: "serve", traceRatio: 1}
	untraced = setup{name: "untraced"}
	fleet    = setup{name: "fleet", fleet: true, traceRatio: 1}
)

// side is one of the two releases, while it runs.
type side struct {
	name      string
	address   string // for clients
	processes []*process.Process
	collector *collector
}

// mark is the value of a header by which the backend's records show the sender.
func (s *side) mark() string { return "side-" + s.name }

// routes has the address of the handler for each namespace, and the file with the certificates to trust.
type routes struct {
	targets map[string]string
	trusted string
}

// start returns the sides for one backend.
func (how setup) start(t *testing.T, b *backend, namespaces []string) [2]*side {
	to := routes{targets: map[string]string{}, trusted: b.file("cert.pem")}
	for _, namespace := range namespaces {
		to.targets[namespace] = b.target(namespace)
	}
	return how.startBoth(t, to)
}

// startBoth returns the released side and the current one.
func (how setup) startBoth(t *testing.T, to routes) [2]*side {
	released, err := lastRelease()
	must(t, err)
	return [2]*side{how.startSide(t, "released", released, to), how.startCurrent(t, to)}
}

func (how setup) startCurrent(t *testing.T, to routes) *side {
	return how.startSide(t, "current", filepath.Dir(process.Built(t, "skein")), to)
}

func (how setup) startSide(t *testing.T, name, bin string, to routes) *side {
	a := process.Addresses(t, 5)
	s := &side{name: name, address: a[0], collector: newCollector(t)}

	var rules []string
	for namespace, target := range to.targets {
		timeout := "30s"
		if namespace == "hang" {
			timeout = "4s"
		}
		rules = append(rules, fmt.Sprintf(`{topics: "%s:*", join: handler, push: handler, timeout: %s, handler: %q}`,
			namespace, timeout, target))
	}
	env := []string{
		"SKEIN_NAMESPACES=[" + strings.Join(rules, ",") + "]",
		"SKEIN_HANDLER_HEADERS=X-Side: " + s.mark(),
		"SKEIN_HANDLER_SECRET=" + secret,
		"SKEIN_HANDLER_TLS_CA=" + to.trusted,
		"SKEIN_HANDLER_CALLS=64",
		"SKEIN_OTLP_ENDPOINT=" + s.collector.url,
		fmt.Sprint("SKEIN_TRACE_RATIO=", how.traceRatio),
	}
	if name == "released" {
		env = append(env, "SKEIN_HANDLER_MIN_CALLS=64") // otherwise it would look for the limit itself
	}

	commands := [][]string{{
		"skein", "serve", "--listen", a[0], "--grpc", a[1], "--http", a[2], "--presence-grpc", a[3], "--dashboard", a[4],
		process.OpenAPI,
	}}
	if how.fleet {
		commands = [][]string{
			{"skein-router", "--id", "router", "--grpc", a[1], "--gossip", a[2]},
			{"skein-edge", "--id", "edge", "--listen", a[0], "--routers", a[1], "--agent", a[3]},
		}
	}
	for _, command := range commands {
		admin := process.Addresses(t, 1)[0]
		args := slices.Concat(command[1:], []string{"--admin", admin})
		p := process.New(t, name+"-"+command[0], filepath.Join(bin, command[0]), admin, args...)
		p.In(t.TempDir()).With(env...).Start(t)
		s.processes = append(s.processes, p)
	}
	return s
}

// stop ends the processes, which then export their last spans.
func (s *side) stop(t *testing.T) {
	for _, p := range slices.Backward(s.processes) {
		p.Stop(t)
	}
}
