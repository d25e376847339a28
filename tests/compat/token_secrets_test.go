//go:build e2e

package compat

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// TestASharedSecretRollsWithAVariable follows the upgrade step: the file keeps token_keys, and the edges get the same
// path in SKEIN_TOKEN_SECRETS.
func TestASharedSecretRollsWithAVariable(t *testing.T) {
	t.Parallel()
	released, today := lastRelease(t), current(t)
	key := t.TempDir() + "/token.key"
	run(t, released+"/skein", "keys", "token", "--out", key)
	token := run(t, released+"/skein", "token", "make", "--key", key, "--sub", "ada")
	f := startFleet(t, released, "api_keys: []\nnamespaces: []\nconnect: token\ntoken_keys: "+key+"\n")

	out, err := exec.CommandContext(t.Context(), today+"/skein-edge", "check", "--config", f.file).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "rename the option to token_secrets") {
		t.Errorf("without the variable: got %v and\n%s\nwant an error that names the new option", err, out)
	}

	for id, programs := range map[string]string{"upgraded": today, "rolled-back": released} {
		at := process.Addresses(t, 3)
		process.New(t, id, programs+"/skein-edge", at[0], "--id", id, "--config", f.file, "--routers", f.grpc[0],
			"--admin", at[0], "--listen", at[1], "--agent", at[2]).With("SKEIN_TOKEN_SECRETS=" + key).Start(t)
		connect(t, &fleet{clients: at[1:]}, "&token="+token)
	}
}
