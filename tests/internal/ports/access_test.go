//go:build e2e

package ports

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/internal/hostcheck"
	"github.com/skein-mesh/skein/tests/namespaces"
	"github.com/skein-mesh/skein/tests/process"
)

// The columns of the table "Who may call what".
const (
	grpcAPI   = "gRPC API"
	httpAPI   = "HTTP API"
	mesh      = "calls between services"
	gossip    = "gossip"
	dashboard = "dashboard"
)

// A cell of that table has some of these words.
const (
	anybody     = "anybody"
	thisMachine = "this machine" // anybody, but the port is on loopback
	apiKey      = "API key"
	certificate = "certificate"
	gossipKey   = "gossip key"
	nobody      = "nobody"
	noPort      = "no port"
)

// caller has one credential, or none.
type caller struct {
	name       string
	credential string // as the table calls it
	key        string // the API key
}

const narrowKey, adminKey = "a key that may only publish", "a key that may do everything"

var (
	stranger = caller{name: "a stranger"}
	narrow   = caller{"a narrow API key", apiKey, narrowKey}
	admin    = caller{"an admin's API key", apiKey, adminKey}
	member   = caller{name: "a service with the gossip key", credential: gossipKey}
	holder   = caller{name: "a service with a certificate", credential: certificate}
)

// need is what a method or a route demands.
type need struct {
	column    string // of the table; for what is alike in all setups, the cell itself
	publisher bool   // the narrow key is enough
}

// admits reports whether the table lets a caller through.
func (f *fleet) admits(n need, c caller) bool {
	cell, differs := f.row[n.column]
	if !differs {
		cell = n.column
	}

	if cell == anybody || cell == thisMachine {
		return true
	}
	lacksScope := c == narrow && !n.publisher
	return slices.Contains(strings.Split(cell, " or "), c.credential) && !lacksScope
}

// judge compares the outcome of a call with the table.
func (f *fleet) judge(t *testing.T, what string, n need, c caller, admitted bool) {
	t.Helper()
	if want := f.admits(n, c); admitted != want {
		t.Errorf("%s (%s) admits %s: %t, want %t", what, n.column, c.name, admitted, want)
	}
}

// judgeAddress checks that other machines can reach a port without a lock only if the table says so.
func (f *fleet) judgeAddress(t *testing.T, column, address string) {
	t.Helper()
	cell := f.row[column]
	isOpen := cell == anybody || cell == thisMachine
	if isOpen && hostcheck.Loopback(address) != (cell == thisMachine) {
		t.Errorf("%s is at %s, but the table says %q", column, address, cell)
	}
}

// documentedAccess returns the cells of the table, by their setup and their column.
func documentedAccess(t *testing.T) map[string]map[string]string {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(process.Root(), "docs/security.md"))
	if err != nil {
		t.Fatal(err)
	}

	columns := []string{grpcAPI, httpAPI, mesh, gossip, dashboard}
	header := "| setup | " + strings.Join(columns, " | ") + " |"
	_, table, found := strings.Cut(string(page), header)
	if !found {
		t.Fatalf("docs/security.md has no table that begins with %s", header)
	}
	table, _, _ = strings.Cut(table, "\n\n")

	rows := map[string]map[string]string{}
	for _, line := range strings.Split(table, "\n")[2:] {
		cells := strings.Split(strings.Trim(strings.ReplaceAll(line, "**", ""), "| "), " | ")
		rows[cells[0]] = map[string]string{}
		for i, column := range columns {
			rows[cells[0]][column] = cells[i+1]
		}
	}
	return rows
}

// TestWhoMayCallWhat starts each setup of the table. It finds the ports in the kernel's tables, the gRPC methods by
// reflection and the routes of the API in its OpenAPI document, and tries each of them as each caller.
func TestWhoMayCallWhat(t *testing.T) {
	rows := documentedAccess(t)
	got, want := slices.Sorted(maps.Keys(rows)), slices.Sorted(maps.Keys(setups()))
	if !slices.Equal(got, want) {
		t.Fatalf("the table has the setups\n%q, want\n%q", got, want)
	}

	namespaces.IP(t, "addr add "+private+"/32 dev lo")
	for name, s := range setups() {
		t.Run(name, func(t *testing.T) {
			f := s.start(t, rows[name])
			served := map[string]bool{}
			for _, e := range f.endpoints(t) {
				switch e.option {
				case "grpc", "presence-grpc":
					f.callMethods(t, e, served)
				case "http", "admin", "listen", "dashboard":
					f.callRoutes(t, e)
				case "gossip":
					f.join(t, e)
				case "agent":
					f.commandAgent(t, e)
				default:
					t.Errorf("this test cannot call the port %s", e.option)
				}
			}

			for method := range methods() {
				if !served[method] && s.command == "" { // one process lacks a few methods of a fleet
					t.Errorf("%s has a row, but no port serves it", method)
				}
			}
			if (s.command == "") == (f.row[gossip] == noPort) {
				t.Errorf("the table says %q about gossip", f.row[gossip])
			}
		})
	}
}
