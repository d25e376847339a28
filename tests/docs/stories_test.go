//go:build e2e

package docs

import (
	"slices"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/wsclient"
)

// story runs blocks of one or more pages that belong together.
type story struct {
	name   string
	blocks []ref // in the order in which run uses them
	run    func(*reader)
}

const readme = "README.md"

// stories run their blocks unchanged.
var stories = []story{
	{"getting started", slices.Concat(
		gettingStarted(
			`make dev ARGS="--grpc 127.0.0.1:5000 --http`, "mkdir -p ../my-page", "curl http://127.0.0.1:5002/v1/publish",
			"bin/skein publish presence:garden", "bin/skein presence presence:garden", "make build", "bin/skein members",
			"edge=$(bin/skein conns", `bin/skein drain "$edge" --undo`,
		),
		[]ref{{"docs/backends.md", "bin/skein publish room:1"}, {"docs/runbook.md", "skein trace room:lobby"}},
		gettingStarted("kill -9 %3", "kill %1"),
	), startedFleet},
	{"a backend in Node", []ref{{"docs/backends.md", "mkdir -p ../my-backend"}, {"docs/backends.md", "bin/skein token make --key"}}, backend},
	{"tokens", []ref{{"docs/tokens.md", "bin/skein keys token"}}, tokens},
	{"limits of a machine", []ref{{"docs/sizing.md", "ulimit -Hn"}}, pasteAll},
	{"simulated fleets", []ref{
		{"docs/rebalancing.md", "skein rebalance simulate --scenario add\n"},
		{"docs/rebalancing.md", "skein rebalance simulate --scenario add --strategy half"},
		{"docs/rebalancing.md", "skein rebalance simulate --scenario roll --edges 6"},
		{"docs/rebalancing.md", "skein rebalance simulate --scenario roll-in-place"},
		{"docs/rebalancing.md", "skein rebalance simulate --scenario kill"},
		{"docs/rebalancing.md", "skein rebalance simulate --scenario blue-green"},
		{"docs/simulation.md", "skein rebalance simulate --clients 50000"},
	}, pasteAll},
}

func TestStories(t *testing.T) {
	blocks := read(t)
	for _, s := range stories {
		t.Run(s.name, func(t *testing.T) {
			var own []block
			for _, r := range s.blocks {
				own = append(own, find(t, blocks, r))
			}
			reader := newReader(t, own)
			s.run(reader)
			for _, b := range reader.blocks {
				t.Errorf("%s was not run", b)
			}
		})
	}
}

// pasteAll runs all blocks in one terminal.
func pasteAll(r *reader) {
	shell := r.open("shell")
	for len(r.blocks) > 0 {
		r.next(shell)
	}
}

func tokens(r *reader) {
	shell := r.open("shell")
	if written := r.next(shell); !contains(written, "room:*", "ada") {
		r.t.Errorf("unexpected description of the token:\n%s", written)
	}
	r.interrupt("bin/skein dev")
}

// backend joins a topic that requires a claim in the token.
func backend(r *reader) {
	first, second := r.open("first"), r.open("second")
	r.next(first)
	staff := strings.TrimSpace(r.next(second))
	guest := strings.TrimSpace(second.paste(r.t, "bin/skein token make --key ../my-backend/secret.key --sub bob\n"))
	process.Eventually(r.t, timeout, "the backend decides about joins", func() bool {
		return !strings.Contains(joinStaff(r.t, staff), "unavailable")
	})
	for token, want := range map[string]string{
		staff: `{"response":{"user":"ada"},"status":"ok"}`,
		guest: `{"response":{"reason":"staff only"},"status":"error"}`,
	} {
		if reply := joinStaff(r.t, token); !strings.Contains(reply, want) {
			r.t.Errorf("the reply to the join is %s, want %s", reply, want)
		}
	}
	r.interrupt("../skein/bin/skein dev")
}

// joinStaff connects with a token and returns the reply to a join.
func joinStaff(t *testing.T, token string) string {
	t.Helper()
	conn, response, err := wsclient.Upgrade(t.Context(), "127.0.0.1:4000", wsclient.Path+"&token="+token, nil)
	if err != nil || conn == nil {
		t.Fatalf("connect with a token: status %d, %v", response.Status, err)
	}
	defer conn.Close()
	if err := conn.Text(`["1","1","room:staff","phx_join",{}]`); err != nil {
		t.Fatal(err)
	}
	_, reply, err := conn.Read()
	if err != nil {
		t.Fatal(err)
	}
	return string(reply)
}
