//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
)

// TestExampleKeysAreReportedWhileTheyAreInUse starts with one public key, adds another one, and removes both.
func TestExampleKeysAreReportedWhileTheyAreInUse(t *testing.T) {
	t.Parallel()
	read := func(name string) string {
		text, err := os.ReadFile(filepath.Join(process.Root(), "internal/keyfile/testdata", name))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	dir, own := t.TempDir(), strings.Repeat("own-", 10)
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("token.keys", read("example-token.txt"))
	write("api.keys", own)
	write("skein.yaml", fmt.Sprintf(`
connect: token
token_secrets: %s/token.keys
api_keys: [{name: shop, file: %[1]s/api.keys, scopes: [admin]}]
namespaces: [{topics: "room:*", join: token, push: relay}]`, dir))
	at := process.Addresses(t, 5)
	server := process.New(t, "skein", process.Built(t, "skein"), at[0], "serve", "--config", dir+"/skein.yaml",
		"--admin", at[0], "--grpc", at[1], "--presence-grpc", at[2], "--listen", at[3], "--http", at[4], "--dashboard=")
	server.Start(t)
	doctorPrints := func(patterns ...string) {
		t.Helper()
		process.Eventually(t, time.Minute, fmt.Sprintf("doctor succeeds and prints %q", patterns), func() bool {
			stdout, _, code := run(t, "skein", "doctor", "--router", at[1], "--presence", at[2], "--api-key", own)
			return code == 0 && matchesAll(stdout, patterns)
		})
	}
	logged(t, server, `"option":"token-secrets","problem":"has a public example key`, "skein keys token")
	doctorPrints("^Nothing has failed, but public example keys", "Note example-key: token-secrets has", "skein keys token")

	write("api.keys", own+"\n"+read("example-backend.txt"))
	logged(t, server, `"option":"api-keys \"shop\"","problem":"has a public example key`)
	doctorPrints("Note example-key: token-secrets has", `Note example-key: api-keys "shop" has`)

	write("api.keys", own)
	write("token.keys", "# "+read("example-token.txt")+"\n"+own)
	doctorPrints("^Nothing is wrong")
}
