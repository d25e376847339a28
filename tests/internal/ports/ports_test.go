//go:build e2e

package ports

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/namespaces"
	"github.com/skein-mesh/skein/tests/process"
)

func TestMain(m *testing.M) { os.Exit(namespaces.Run(m)) }

// port is what the table says about one option of one program.
type port struct {
	flag      string
	protocols []string
	address   string // "" if the port is off
}

// documented returns the ports of each program.
func documented(t *testing.T) map[string][]port {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(process.Root(), "docs/security.md"))
	if err != nil {
		t.Fatal(err)
	}
	const columns = "| option | default address (programs) |"
	_, table, found := strings.Cut(string(page), columns)
	if !found {
		t.Fatalf("docs/security.md has no table that begins with %s", columns)
	}
	table, _, _ = strings.Cut(table, "\n\n")

	row := regexp.MustCompile("^\\| `(\\w+)`, ([A-Za-z ]+) \\| ([^|]+) \\|")
	ports := map[string][]port{}
	for _, line := range strings.Split(table, "\n")[2:] {
		cells := row.FindStringSubmatch(line)
		if cells == nil {
			t.Fatalf("this row does not match %s:\n%s", row, line)
		}

		for group := range strings.SplitSeq(cells[3], "<br>") {
			value, programs, _ := strings.Cut(strings.TrimSuffix(group, ")"), " (")
			p := port{flag: "--" + strings.ReplaceAll(cells[1], "_", "-"), protocols: strings.Split(cells[2], " and ")}
			if value != "off" {
				p.address = strings.Trim(value, "`")
			}
			for program := range strings.SplitSeq(programs, ", ") {
				ports[program] = append(ports[program], p)
			}
		}
	}
	return ports
}

// commands has the command of each program, with the arguments without which it would not run.
func commands() map[string][]string {
	return map[string][]string{
		"edge":     {"skein-edge", "--namespaces=[]"},
		"router":   {"skein-router", process.OpenAPI},
		"presence": {"skein-presence", "--join", "127.0.0.1:7946"},
		"serve":    {"skein", "serve", process.OpenAPI},
		"dev":      {"skein", "dev"},
		"outbox":   {"skein", "outbox", "--database", "postgres://127.0.0.1:1/none"},
	}
}

// start returns when a program has opened all its ports.
func start(t *testing.T, program string, ports []port, args ...string) *process.Process {
	t.Helper()
	readyz := ""
	for _, p := range ports {
		if p.address != "" && (p.flag == "--admin" || p.flag == "--listen") {
			readyz = p.address
		}
	}

	command := commands()[program]
	p := process.New(t, program, process.Built(t, command[0]), readyz, slices.Concat(command[1:], args)...)
	p.With("PORT=", "HOME="+t.TempDir())
	if program != "outbox" {
		p.Start(t)
		return p
	}

	p.Launch(t)
	process.Eventually(t, process.Patience, "the reader tries its database", func() bool {
		p.Alive(t)
		return strings.Contains(p.Output.String(), "connection refused")
	})
	return p
}

func check(t *testing.T, program string, ports []port, args ...string) {
	t.Helper()
	if program == "edge" || program == "presence" || program == "outbox" {
		start(t, "router", documented(t)["router"])
	}

	var want []string
	for _, p := range ports {
		for _, protocol := range p.protocols {
			if p.address != "" {
				want = append(want, protocol+" "+p.address)
			}
		}
	}
	slices.Sort(want)

	got := listening(t, start(t, program, ports, args...).Cmd.Process.Pid)
	if !slices.Equal(got, want) {
		t.Errorf("%s %q listens on\n%q, but by docs/security.md on\n%q", program, args, got, want)
	}
}

func TestProgramsOpenTheDefaultPortsOfTheTable(t *testing.T) {
	table := documented(t)
	got, want := slices.Sorted(maps.Keys(table)), slices.Sorted(maps.Keys(commands()))
	if !slices.Equal(got, want) {
		t.Fatalf("the table has the programs %q, want %q", got, want)
	}

	for program, ports := range table {
		t.Run(program, func(t *testing.T) { check(t, program, ports) })
	}
}

func TestEachOptionOfTheTableOpensItsPort(t *testing.T) {
	for program, ports := range documented(t) {
		var args []string
		for i := range ports {
			ports[i].address = fmt.Sprintf("127.0.0.2:%d", 9000+i)
			args = append(args, ports[i].flag, ports[i].address)
		}
		t.Run(program, func(t *testing.T) { check(t, program, ports, args...) })
	}
}

// A port that is off by default shows only in the help, which describes each address as host:port.
func TestTableHasThePortsThatAreOff(t *testing.T) {
	flags := regexp.MustCompile(`(?m)^  (?:-\w,|   ) (--[\w-]+) (.*(?:\n {10,}.*)*)`)
	ofOthers := regexp.MustCompile(`advertise$|^--(join|routers)$`)
	for program, ports := range documented(t) {
		command, all := commands()[program], "--help-all"
		if program == "outbox" {
			all = "--help"
		}
		args := slices.Concat(command[1:], []string{all})
		help, err := exec.CommandContext(t.Context(), process.Built(t, command[0]), args...).CombinedOutput()
		if err != nil {
			t.Fatalf("%v\n%s", err, help)
		}

		var got, want []string
		for _, flag := range flags.FindAllStringSubmatch(string(help), -1) {
			if strings.Contains(flag[2], "host:port") && !ofOthers.MatchString(flag[1]) {
				got = append(got, flag[1])
			}
		}
		for _, p := range ports {
			want = append(want, p.flag)
		}
		slices.Sort(got)
		slices.Sort(want)
		if !slices.Equal(got, want) {
			t.Errorf("%s has the addresses %q, but the table has %q", program, got, want)
		}
	}
}
