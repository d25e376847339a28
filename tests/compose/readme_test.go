//go:build e2e

package compose

import (
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	demoPage      = "http://127.0.0.1:4000"
	dashboardPage = "http://127.0.0.1:6002"
	twoTabs       = "chat=" + demoPage + "," + demoPage
)

// tourPage has the Compose commands of the README, and further ones between them.
const tourPage = "docs/try-a-fleet.md"

// dockerBlocks returns the blocks of a page that use Docker.
func dockerBlocks(t *testing.T, name string) (commands []string) {
	t.Helper()
	page, err := os.ReadFile(root + "/" + name)
	if err != nil {
		t.Fatal(err)
	}

	blocks := regexp.MustCompile("(?s)```sh\n((?:docker |deploy/compose/|export ).*?)\n```")
	for _, found := range blocks.FindAllStringSubmatch(string(page), -1) {
		commands = append(commands, found[1])
	}
	return commands
}

// commandsOfReadme returns the commands of the tour, and checks that they include those of the README.
func commandsOfReadme(t *testing.T) []string {
	t.Helper()
	tour := dockerBlocks(t, tourPage)
	if len(tour) != 7 {
		t.Fatalf("the tour has the commands %q, want seven", tour)
	}

	want := []string{tour[0], tour[4], tour[6]}
	if got := dockerBlocks(t, "README.md"); !slices.Equal(got, want) {
		t.Fatalf("the README has the commands %q, want %q", got, want)
	}
	return tour
}

// TestReadme runs the Compose commands of the README and of its tour in their order, and uses each page in a browser.
func TestReadme(t *testing.T) {
	t.Parallel()
	m := startReader(t)
	m.prepareBuilds(t)
	m.importObservability(t)
	commands := commandsOfReadme(t)
	start, addEdge, trace := commands[0], commands[2], commands[4]
	update, stop := commands[5], commands[6]

	m.paste(t, start)
	m.until(t, "curl -fsS "+demoPage)
	names := m.browse(t, twoTabs, "calm="+dashboardPage)
	for _, want := range []string{"edge-1-", "edge-2-", "edge-3-", "router-1-", "router-3-"} {
		if !regexp.MustCompile(`(?m)^` + want + `[0-9a-f]{6}$`).MatchString(names) {
			t.Errorf("the dashboard shows %q, want a name that begins with %s", names, want)
		}
	}
	m.run(t, say)
	m.doctorIsQuiet(t, start)
	m.paste(t, `skein() { docker compose run --rm skein "$@"; }`)

	m.openClients(t)
	m.paste(t, addEdge)
	m.awaitBalance(t, 4)
	m.closeClients(t, readmeClients/4)

	const listFleet = "docker ps -q --filter name=edge --filter name=balancer"
	before := m.run(t, listFleet)
	m.run(t, trace)
	m.until(t, "curl -fsS http://127.0.0.1:16686/api/services")
	m.until(t, `for c in $(docker ps -q --filter name=edge --filter name=router); do
		docker logs $c 2>&1 | grep 'found the optional collector'; done`)
	m.chatIsTraced(t)
	m.until(t, `curl -fsS 'http://127.0.0.1:9090/api/v1/query?query=sum(up)' | grep '"9"'`)

	m.run(t, update)
	m.browse(t, twoTabs, "calm="+dashboardPage)
	m.doctorIsQuiet(t, trace)
	if after := m.run(t, listFleet); after != before {
		t.Errorf("the edges and the balancer were %q, and are now %q", before, after)
	}
	m.run(t, stop)
	if left := m.run(t, "docker ps -aq"); left != "" {
		t.Errorf("got the containers %q, want none", left)
	}

	m.run(t, trace) // as the first command; the session still has the variables
	m.chatIsTraced(t)
}

// doctorIsQuiet waits until doctor exits with 0 in the fleet that a command has started.
func (m *machine) doctorIsQuiet(t *testing.T, up string) {
	t.Helper()
	lastLine := up[strings.LastIndex(up, "\n")+1:]
	compose, _, _ := strings.Cut(lastLine, " up ")
	t.Log(m.until(t, compose+" run --rm -T skein doctor"))
}

// chatIsTraced chats in two tabs, and searches Jaeger as the README does. It must find these two messages and
// nothing else, each with its way from one edge through a router to both edges.
func (m *machine) chatIsTraced(t *testing.T) {
	t.Helper()
	query := fmt.Sprintf("curl -fsS 'http://127.0.0.1:16686/api/traces?service=skein-edge&tags=%s&start=%d'",
		url.QueryEscape(`{"skein.event":"message"}`), time.Now().UnixMicro())
	m.browse(t, twoTabs)
	eventually(t, 2*time.Minute, "Jaeger has both messages", func() error {
		out, err := m.attempt(t.Context(), query)
		if err != nil {
			return err
		}
		var found struct {
			Data []struct {
				Spans []struct{ OperationName string }
			}
		}
		if err := json.Unmarshal([]byte(out), &found); err != nil {
			return err
		}
		complete := 0
		for _, trace := range found.Data {
			spans := fmt.Sprint(trace.Spans)
			if strings.Contains(spans, "edge publish") && strings.Contains(spans, "router fan-out") &&
				strings.Count(spans, "edge deliver") == 2 {
				complete++
			}
		}
		if complete != 2 || len(found.Data) != 2 {
			return fmt.Errorf("got %v, want two complete traces", found.Data)
		}
		return nil
	})
}
