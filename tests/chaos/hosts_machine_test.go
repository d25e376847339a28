//go:build e2e

package chaos

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/skein-mesh/skein/tests/namespaces"
	"github.com/skein-mesh/skein/tests/process"
)

// maxMachines is the number of machines of the largest plan, with its replacements.
const maxMachines = 10

// machine is a host that runs several services, which fail together.
type machine struct {
	host // its name changes with each boot

	number    int
	services  []string
	commands  map[string][]string
	processes map[string]*process.Process // the latest of each service
	earlier   []*process.Process
	boots     int
	on        bool
	rules     []string // of its firewall, which a reboot keeps
}

func addressOf(number int) string { return fmt.Sprintf("10.99.0.%d", 10+number) }

func hardwareAddressOf(number int) string { return fmt.Sprintf("02:99:00:00:00:%02x", number) }

// neighbours returns commands of ip that make ARP unnecessary. All namespaces share one limit for the
// entries that ARP adds, and many plans at the same time would exceed it.
func neighbours(device string) string {
	const entry = "neigh replace %s lladdr %s dev %s nud permanent\n"
	commands := fmt.Sprintf(entry, gateway, hardwareAddressOf(0), device)
	for n := 1; n <= maxMachines; n++ {
		commands += fmt.Sprintf(entry, addressOf(n), hardwareAddressOf(n), device)
	}
	return commands
}

// newSwitch creates the network of the machines.
func newSwitch(t *testing.T) {
	t.Helper()
	namespaces.Switch(t)
	feed(t, "link set switch address "+hardwareAddressOf(0)+"\n"+neighbours("switch"), "ip", "-batch", "-")
}

// feed runs a command with an input.
func feed(t *testing.T, input string, command ...string) {
	t.Helper()
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stdin = strings.NewReader(input)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", command, err, out)
	}
}

func (m *machine) runs(service string) bool { return slices.Contains(m.services, service) }

// powerOn gives the machine a new network stack, so that no connection survives a reboot.
func (m *machine) powerOn(t *testing.T) {
	t.Helper()
	m.boots++
	m.name, m.on = fmt.Sprintf("host-%d-%d", m.number, m.boots), true
	namespaces.Connect(t, m.name, m.address)
	commands := "link set eth0 address " + hardwareAddressOf(m.number) + "\n" + neighbours("eth0")
	feed(t, commands, "ip", "-n", m.name, "-batch", "-")
	if len(m.rules) > 0 {
		m.filter(t)
	}
}

func (m *machine) boot(t *testing.T) {
	t.Helper()
	m.powerOn(t)
	m.start(t, m.services...)
}

// powerOff ends all processes, and sends no packet.
func (m *machine) powerOff(t *testing.T) {
	t.Helper()
	m.unplug(t)
	m.on = false
	for _, p := range m.processes {
		p.Kill(t)
	}
}

// start starts those of the services that belong to the machine.
func (m *machine) start(t *testing.T, services ...string) {
	t.Helper()
	for _, service := range services {
		if !m.runs(service) {
			continue
		}
		if old := m.processes[service]; old != nil {
			m.earlier = append(m.earlier, old)
		}
		id := fmt.Sprintf("%s-%d", service, m.number)
		args := append([]string{"netns", "exec", m.name}, m.commands[service]...)
		m.processes[service] = process.New(t, id, "ip", "", args...)
		m.processes[service].Launch(t)
	}
}

// signal sends a signal to all processes that does not end them.
func (m *machine) signal(t *testing.T, signal syscall.Signal) {
	t.Helper()
	for _, p := range m.processes {
		if err := p.Cmd.Process.Signal(signal); err != nil {
			t.Fatalf("signal %s: %v", p.ID, err)
		}
	}
}

// block adds rules against the packets from an address. [machine.filter] applies them.
func (m *machine) block(address string, reset bool) {
	from := "ip saddr " + address
	if reset {
		m.rules = append(m.rules, from+" tcp flags & rst == rst accept", from+" meta l4proto tcp reject with tcp reset")
	}
	m.rules = append(m.rules, from+" drop")
}

// filter replaces the firewall in the namespace of the machine.
func (m *machine) filter(t *testing.T) {
	t.Helper()
	if !m.on {
		return
	}
	const table = "table ip cut\ndelete table ip cut\n" +
		"table ip cut {\nchain input {\ntype filter hook input priority 0;\n%s\n}\n}\n"
	feed(t, fmt.Sprintf(table, strings.Join(m.rules, "\n")), "ip", "netns", "exec", m.name, "nft", "-f", "-")
}
