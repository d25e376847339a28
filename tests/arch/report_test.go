package arch

import (
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// report returns the output of .ci/report.mjs.
func report(t *testing.T, input string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "node", append([]string{".ci/report.mjs"}, args...)...)
	cmd.Dir, cmd.Stdin, cmd.Stderr = root, strings.NewReader(input), os.Stderr
	cmd.Env = append(os.Environ(), "RAPID_SEED=7", "SKEIN_RELEASED_BIN=")
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf(".ci/report.mjs %v: %v", args, err)
	}
	return string(out)
}

func TestFailuresComeWithTheirCommand(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ flags, test, want string }{
		{"-short", "TestTable/größe_(1)", `-short -run '^TestTable$/^größe_\(1\)$'`},
		{"-tags e2e", "TestFaults/with_loss", `-tags e2e -run '^TestFaults$'`},
		{"-tags e2e -run Phoenix", "TestPhoenixJS/a.mjs", `-tags e2e -run '^TestPhoenixJS$/^a\.mjs$'`},
	} {
		event, err := json.Marshal(struct{ Action, Package, Test string }{"fail", module + "/tests/one", c.test})
		if err != nil {
			t.Fatal(err)
		}
		folder := t.TempDir()
		report(t, string(event), append([]string{"tests", folder, "part"}, strings.Fields(c.flags+" ./tests/...")...)...)
		want := "  RAPID_SEED=7 go test ./tests/one -timeout 0 " + c.want + "\n"
		if got := report(t, "", "summary", folder); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", c.test, got, want)
		}
	}
}
