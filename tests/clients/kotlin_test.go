//go:build e2e

package clients

import (
	"os/exec"
	"testing"
)

func TestKotlinClient(t *testing.T) {
	t.Parallel()
	const script = "../../.ci/kotlin"
	out, err := exec.CommandContext(t.Context(), script, "lint", "test").CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	t.Logf("%s", out)
	node(t, "--test", "--test-reporter=spec", "kotlin.test.mjs")
	conforms(t, script+" driver")
}
