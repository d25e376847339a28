//go:build e2e

package docs

import (
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
)

// nodeWithKeepAlive has the guide's setting, and rejects the request like a handler that finds no signature.
const nodeWithKeepAlive = `
const server = require("node:http").createServer((request, response) => response.writeHead(401).end());
server.keepAliveTimeout = 75_000;
const [host, port] = process.argv[1].split(":");
server.listen(port, host);
`

func TestCheckOfKeepAlivePrintsTheTimeout(t *testing.T) {
	address := process.Addresses(t, 1)[0]
	process.New(t, "app", "node", "", "-e", nodeWithKeepAlive, address).Launch(t)

	check := find(t, read(t), ref{"docs/handlers.md", "curl -sI"}).text
	check = strings.Replace(check, "https://app.example", "http://"+address, 1)
	process.Eventually(t, time.Minute, "the check prints the timeout", func() bool {
		out, err := exec.CommandContext(t.Context(), "bash", "-c", check).Output()
		return err == nil && strings.Contains(string(out), "Keep-Alive: timeout=75")
	})
}
