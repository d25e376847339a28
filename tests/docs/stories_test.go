//go:build e2e

package docs

import (
	"slices"
	"testing"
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
		blocksOf("docs/install.md", "mkdir -p ../my-app"),
		blocksOf("docs/getting-started.md", "skein dev", "cd ../my-app", "curl http://127.0.0.1:5002/v1/publish"),
		blocksOf("docs/try-a-fleet.md", "make build", "bin/skein members", "edge=$(bin/skein conns",
			"bin/skein verify", `bin/skein drain "$edge" --undo`),
		[]ref{{"docs/backends.md", "skein publish room:1"}, {"docs/traces.md", "skein trace room:lobby"}},
		blocksOf("docs/try-a-fleet.md", "kill -9 %3", "kill %1"),
	), startedFleet},
	{"a small backend", []ref{{smallBackendPage, "flask run"}}, smallBackend},
	{"the app of the README", blocksOf(readme, "make dev ARGS"), readmeApp},
	{"the mesh of the README", blocksOf(readme, "make build", "grpcurl", "kill %1"), readmeMesh},
	{"tokens", []ref{{"docs/tokens.md", "skein keys token"}, {"docs/tokens.md", "encoded="}}, tokens},
	{"limits of a machine", []ref{{"docs/sizing.md", "ulimit -Hn"}}, pasteAll},
	{"simulated fleets", []ref{
		{"docs/rebalancing.md", "skein rebalance simulate --scenario add\n"},
		{"docs/rebalancing.md", "skein rebalance simulate --scenario add --strategy half"},
		{"docs/rebalancing.md", "skein rebalance simulate --scenario roll --edges 6"},
		{"docs/rebalancing.md", "skein rebalance simulate --scenario roll-in-place"},
		{"docs/rebalancing.md", "skein rebalance simulate --scenario kill"},
		{"docs/blue-green.md", "skein rebalance simulate --scenario blue-green"},
		{"docs/rebalancing.md", "skein rebalance simulate --clients 50000"},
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
	r.interrupt("skein dev")

	if written := r.next(shell); !contains(written, "verified", "yes") {
		r.t.Errorf("the JWK does not verify the token:\n%s", written)
	}
}
