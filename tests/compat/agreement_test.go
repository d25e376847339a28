//go:build e2e

package compat

import (
	"os"
	"strings"
	"testing"
)

const manyRules = openAPI + `
supabase: true
connect: open
namespaces:
  - {topics: "room:*", join: open, push: relay, presence: {key: params.user_id}, history: {size: 1000, ttl: 1h}}
  - {topics: "news:*", join: open, push: deny}
  - {topics: "realtime:*", join: open, push: relay}
`

// TestDoctorsOfBothReleasesAgree asks them after each step of an upgrade, because pipelines wait for their success.
func TestDoctorsOfBothReleasesAgree(t *testing.T) {
	t.Parallel()
	released, today := lastRelease(t), current(t)
	f := startFleet(t, released, manyRules)

	for i, p := range f.processes {
		p.Replace(today)
		p.Restart(t)

		mixed := i < len(f.processes)-1
		f.awaitAgreement(t, today, mixed)
		f.awaitAgreement(t, released, mixed)
	}

	// Otherwise the doctors could have been silent because they cannot compare the releases.
	stricter := strings.ReplaceAll(read(t, f.file), "push: relay", "push: deny")
	if err := os.WriteFile(f.file, []byte(stricter), 0o600); err != nil {
		t.Fatal(err)
	}
	edge := f.processes[len(f.processes)-1]
	edge.Replace(released)
	edge.Restart(t)
	for _, programs := range []string{today, released} {
		f.awaitDoctor(t, programs, "different rules", diagnosis.findsDifferences)
	}
}
