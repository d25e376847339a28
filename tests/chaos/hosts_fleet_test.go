//go:build e2e

package chaos

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
)

// The ports on each machine.
const (
	socketPort   = "4000"
	httpPort     = "5002"
	sentinelPort = "26379"
)

var adminPorts = map[string]string{edgeService: adminPort, routerService: "5001", presenceService: "6001"}

// hostFleet is the fleet of a [hostPlan].
type hostFleet struct {
	hostPlan

	folder   string
	machines []*machine
	ended    time.Time // when the plan last ended a router
}

// startHostFleet returns a fleet that is ready. The folder logs receives the output of its processes at the end.
func startHostFleet(t *testing.T, p hostPlan, logs string) *hostFleet {
	t.Helper()
	newSwitch(t)
	f := &hostFleet{hostPlan: p, folder: t.TempDir()}
	t.Cleanup(func() { f.saveLogs(t, logs) })
	f.write(t, "skein.yaml", "api_keys: []", "fleet_auth: required",
		"namespaces: [{topics: 'room:*', join: open, push: relay, history: {size: 1000, ttl: 1h}}]")
	for _, services := range p.services() {
		f.add(services)
	}
	for _, m := range f.machines {
		f.configure(t, m)
		m.powerOn(t)
	}
	f.startStore(t)
	for _, m := range f.machines {
		m.start(t, routerService, presenceService, edgeService)
	}
	f.awaitStore(t)
	if !poll(recovery, func() bool { return f.unready(t) == "" }) {
		t.Fatalf("%s is not ready", f.unready(t))
	}
	return f
}

func (f *hostFleet) add(services []string) *machine {
	number := len(f.machines) + 1
	m := &machine{
		host: host{address: addressOf(number)}, number: number, services: services,
		processes: map[string]*process.Process{},
	}
	f.machines = append(f.machines, m)
	return m
}

// with returns the machines of a service, including those without power.
func (f *hostFleet) with(service string) []*machine {
	return slices.DeleteFunc(slices.Clone(f.machines), func(m *machine) bool { return !m.runs(service) })
}

// running returns the addresses of a service on the machines with power.
func (f *hostFleet) running(service, port string) (list []string) {
	for _, m := range f.with(service) {
		if m.on {
			list = append(list, m.address+":"+port)
		}
	}
	return list
}

// list returns the value of an option that lists all addresses of a service.
func (f *hostFleet) list(service, port string) string {
	var list []string
	for _, m := range f.with(service) {
		list = append(list, m.address+":"+port)
	}
	return strings.Join(list, ",")
}

// configure sets the commands of a machine.
func (f *hostFleet) configure(t *testing.T, m *machine) {
	t.Helper()
	config, seeds := filepath.Join(f.folder, "skein.yaml"), f.list(routerService, "7946")
	at := func(port string) string { return m.address + ":" + port }
	m.commands = f.storeCommands(t, m)
	for service, flags := range map[string][]string{
		routerService: append(f.storeFlags(),
			"--config", config, "--join", seeds, "--grpc", at("5000"), "--gossip", at("7946"), "--http", at(httpPort)),
		edgeService: {
			"--config", config, "--routers", f.list(routerService, "5000"), "--listen", at(socketPort), "--agent", at("4002"),
		},
		presenceService: {
			"--config", config, "--join", seeds, "--grpc", at("6000"), "--gossip", at("7947"), "--dashboard", "",
		},
	} {
		m.commands[service] = append([]string{
			process.Built(t, "skein-"+service), "--insecure", process.GossipKey,
			"--id", fmt.Sprintf("%s-%d", service, m.number), "--admin", ":" + adminPorts[service],
		}, flags...)
	}
}

// write creates a file in the folder of the fleet, and returns its path.
func (f *hostFleet) write(t *testing.T, name string, lines ...string) string {
	t.Helper()
	path := filepath.Join(f.folder, name)
	if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// storeWorks matches the metric of a router that can use Redis.
var storeWorks = regexp.MustCompile(`(?m)^skein_router_history_available(\{.*\})? 1$`)

// unready returns a process that should be ready and is not, or "".
func (f *hostFleet) unready(t *testing.T) string {
	t.Helper()
	for _, m := range f.machines {
		for service := range adminPorts {
			if !m.on || !m.runs(service) {
				continue
			}
			p := m.processes[service]
			p.Alive(t)
			if _, ok := m.admin(service, "/readyz"); !ok {
				return p.ID
			}
			if service == routerService && f.Store != inMemory {
				if metrics, _ := m.admin(service, "/metrics"); !storeWorks.Match(metrics) {
					return "the store of " + p.ID
				}
			}
		}
	}
	return ""
}

// admin reads a page of the admin port of a service.
func (m *machine) admin(service, path string) (page []byte, ok bool) {
	client := http.Client{Timeout: 5 * time.Second}
	response, err := client.Get("http://" + m.address + ":" + adminPorts[service] + path)
	if err != nil {
		return nil, false
	}
	defer func() { _ = response.Body.Close() }()
	page, err = io.ReadAll(response.Body)
	return page, err == nil && response.StatusCode == http.StatusOK
}

// saveStacks shows what the routers wait for in a fleet that has not recovered.
func (f *hostFleet) saveStacks(t *testing.T, folder string) {
	t.Helper()
	for _, m := range f.with(routerService) {
		if !m.on {
			continue
		}
		stacks, _ := m.local(t, adminPorts[routerService], "/debug/pprof/goroutine?debug=1")
		if err := os.WriteFile(filepath.Join(folder, fmt.Sprintf("router-%d.stacks", m.number)), stacks, 0o600); err != nil {
			t.Error(err)
		}
	}
}

// poll reports whether a condition comes true in time. It takes less CPU time than [process.Eventually].
func poll(within time.Duration, condition func() bool) bool {
	for deadline := time.Now().Add(within); !condition(); <-time.After(300 * time.Millisecond) {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}

// saveLogs writes the output of each process to a folder.
func (f *hostFleet) saveLogs(t *testing.T, folder string) {
	t.Helper()
	logs := map[string]string{}
	for _, m := range f.machines {
		for _, p := range m.earlier {
			logs[p.ID] += p.Output.String() + "--- ended\n"
		}
		for _, p := range m.processes {
			logs[p.ID] += p.Output.String()
		}
	}
	for id, text := range logs {
		if err := os.WriteFile(filepath.Join(folder, id+".log"), []byte(text), 0o600); err != nil {
			t.Error(err)
		}
	}
}
