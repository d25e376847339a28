package outbox

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestCurrentFunctionIsTheLastRevision(t *testing.T) {
	got := fingerprint(changedSource)
	if got != revisions[len(revisions)-1] || revisionOf(changedSource) != len(revisions) {
		t.Errorf("the function has changed: append %q to releasedFingerprints, and raise its label", got)
	}
}

func TestOnlyOtherCodeCountsAsAltered(t *testing.T) {
	source := strings.NewReplacer("OUTBOX_TABLE", `"a--'b".skein_outbox`, "OUTBOX_NAME", `'"a--''b".skein_outbox'`).
		Replace(changedSource)
	for name, c := range map[string]struct {
		pattern, replacement string
		altered              bool
	}{
		"nothing":           {"^", "", false},
		"Windows line ends": {"\n", "\r\n", false},
		"indentation":       {"\n *", "\n\t", false},
		"no comments":       {" -- .*", "", false},
		"a later release":   {`revision_\d+`, "revision_1000", false},
		"another event":     {"'changed'", "'updated'", true},
		"a disabled insert": {"INSERT INTO", "-- INSERT INTO", true},
		"no label":          {`<<revision_\d+>>`, "", true},
	} {
		got := isAltered(regexp.MustCompile(c.pattern).ReplaceAllString(source, c.replacement))
		if got != c.altered {
			t.Errorf("%s: got %t, want %t", name, got, c.altered)
		}
	}
}

// Each revision needs a fixture, which tests/outbox also runs in PostgreSQL.
func TestStoredFunctionsAreKnown(t *testing.T) {
	for i, want := range revisions {
		file := fmt.Sprintf("../../../../tests/outbox/testdata/changed%d.sql", i+1)
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}

		source := strings.Split(string(text), "$source$")[1]
		if got := fingerprint(source); got != want || isAltered(source) {
			t.Errorf("%s: got the fingerprint %s, want %s", file, got, want)
		}
	}
}
