//go:build e2e

package e2e

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/internal/apikey"
	"github.com/skein-mesh/skein/tests/process"
)

const callerTopics = `[{topics: "room:*", join: open, push: relay, history: {size: 1000}}, {topics: "presence:*", join: open, push: relay, presence: {key: params.user_id}}]`

// tool runs a pinned program, such as a Python with grpcio.
func tool() string { return filepath.Join(process.Root(), ".ci/tool") }

// pageBlock returns the shell block of a file in the repository that begins with the given text.
func pageBlock(t *testing.T, file, begin string) string {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(process.Root(), file))
	if err != nil {
		t.Fatal(err)
	}
	return block(t, string(page), begin)
}

// pythonProject follows the README of examples/python-grpc in a new folder, and returns the folder.
func pythonProject(t *testing.T) string {
	t.Helper()
	// The first use installs the programs, which can take longer than a command may.
	for _, name := range []string{"python3", "grpcurl"} {
		if out, err := exec.CommandContext(t.Context(), tool(), name, "--version").CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	}
	dir := filepath.Join(t.TempDir(), "project")
	shell(t, filepath.Dir(dir), fmt.Sprintf("ln -s '%s' skein && mkdir project", process.Root()))
	shell(t, dir, tool()+" "+pageBlock(t, "examples/python-grpc/README.md", "python3 -m grpc_tools"))
	return dir
}

// startCaller starts a program of testdata with its argument, and waits for its first call. finish ends it, and fails
// the test if any call has failed.
func startCaller(t *testing.T, dir, call string, addresses []string, env ...string) (finish func()) {
	t.Helper()
	file, kind, _ := strings.Cut(call, " ")
	command := map[string][]string{".py": {tool(), "python3"}, ".mjs": {"node"}}[filepath.Ext(file)]
	command = append(command, filepath.Join(process.Root(), "tests/e2e/testdata", file), kind, strings.Join(addresses, ","))
	cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
	problems := &process.Output{}
	cmd.Dir, cmd.Env, cmd.Stderr = dir, append(os.Environ(), append(env, "no_grpc_proxy="+process.Host())...), problems
	input, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	output, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Wait() })
	lines := bufio.NewReader(output)
	if _, err := lines.ReadString('\n'); err != nil {
		t.Fatalf("%s %s makes no call: %v\n%s", file, kind, err, problems)
	}
	return func() {
		t.Helper()
		input.Close()
		var result struct {
			Calls    int
			Failures []string
		}
		err := json.NewDecoder(lines).Decode(&result)
		t.Logf("%s %s made %d calls", file, kind, result.Calls)
		if n := len(result.Failures); err != nil || result.Calls == 0 || n > 0 {
			t.Errorf("%s %s: %d calls failed (%v): %q\n%s", file, kind, n, err, result.Failures[:min(n, 3)], problems)
		}
	}
}

func TestRestartsOfRoutersFailNoCallOfGeneratedClients(t *testing.T) {
	t.Parallel()
	dir := pythonProject(t)
	flags := []string{"--namespaces", callerTopics}
	f := plan{routers: 3, edges: 1, routerFlags: flags, edgeFlags: flags}.start(t)
	process.Eventually(t, process.Patience, "presence lists are complete", func() bool {
		_, _, code := run(t, "skein", "presence", "presence:1", "--router", f.routers[0].grpc, "--presence", f.presence.grpc)
		return code == 0
	})
	var finishes []func()
	for _, call := range []string{"caller.py default", "caller.py round_robin", "caller.py seldom", "caller.mjs default", "caller.mjs round_robin", "caller.mjs own"} {
		finishes = append(finishes, startCaller(t, dir, call, f.grpc()))
	}
	for _, r := range f.routers {
		// gRPC sends no GOAWAY while it waits for the handshake of a connection.
		silent, err := net.Dial("tcp", r.grpc)
		if err != nil {
			t.Fatal(err)
		}
		r.Restart(t)
		silent.Close()
	}
	for _, finish := range finishes {
		finish()
	}
}

func TestCallsOfGeneratedClientsWaitForTheRestartOfOneServer(t *testing.T) {
	t.Parallel()
	dir := pythonProject(t)
	a := process.Addresses(t, 3)
	server := newProcess(t, "serve", "skein", a[0], "serve", "--admin", a[0], "--grpc", a[1], "--listen", a[2],
		"--http=", "--presence-grpc=", "--dashboard=", "--namespaces", callerTopics)
	server.Start(t)
	defer startCaller(t, dir, "caller.py wait", a[1:2])()
	defer startCaller(t, dir, "caller.mjs wait", a[1:2])()
	server.Restart(t)
}

func TestPythonPage(t *testing.T) {
	t.Parallel()
	dir := pythonProject(t)
	shell(t, dir, "mkdir certs && skein keys certs fleet --san skein.internal --dir certs && skein keys gossip >gossip.key")
	key, hash := apikey.Make()
	ca := filepath.Join(dir, "certs/ca.crt")
	f := plan{routers: 2, routerFlags: []string{"--namespaces", callerTopics}, flags: func(string) []string {
		return []string{
			"--tls-cert", dir + "/certs/fleet.crt", "--tls-key", dir + "/certs/fleet.key", "--tls-ca", ca, "--tls-server-name", "skein.internal",
			"--gossip-key-file", dir + "/gossip.key", "--api-keys", fmt.Sprintf("[{name: backend, sha256: %q, scopes: [publish, subscribe]}]", hash),
		}
	}}.start(t)
	grpcurl := strings.NewReplacer("grpcurl", tool()+" grpcurl", "127.0.0.1:5000", f.routers[0].grpc)
	shell(t, dir, fmt.Sprintf("SKEIN_TLS_CA='%s' SKEIN_API_KEY='%s'\n{ %s} | grep cursor", ca, key, grpcurl.Replace(pageBlock(t, "docs/grpc-clients.md", "grpcurl"))))
	defer startCaller(t, dir, "caller.py manual", f.grpc(), "SKEIN_TLS_CA="+ca, "SKEIN_API_KEY="+key)()
	for _, r := range f.routers {
		r.Restart(t)
	}
}
