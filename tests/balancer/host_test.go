//go:build e2e

package balancer

import (
	"fmt"
	"os"
	"os/exec"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
)

// timeout limits every wait. No test expects it to pass.
const timeout = time.Minute

func TestMain(m *testing.M) {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err == nil {
		limit.Cur = limit.Max
		_ = syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit) // a lower limit fails a test that needs more
	}
	os.Exit(m.Run())
}

// Ports of an edge. They are the defaults, which the configurations of deploy/ use.
const (
	clientPort = "4000"
	adminPort  = "4001"
	agentPort  = "4002"
)

// hosts counts the addresses that the tests use.
var hosts atomic.Int64

// newHost returns a loopback address that no other test uses, in this process or in
// another one.
func newHost() string {
	pid := os.Getpid()
	return fmt.Sprintf("127.%d.%d.%d", 64+pid>>8&63, pid&255, 1+hosts.Add(1)%250)
}

// installed returns the path of an installed program. It may be in /usr/sbin.
func installed(t *testing.T, name string) string {
	t.Helper()
	path, err := exec.LookPath("/usr/sbin/" + name)
	if err != nil {
		path, err = exec.LookPath(name)
	}
	if err != nil {
		t.Fatalf("%v: run .ci/install check first", err)
	}
	return path
}

// shipped returns the content of a file of deploy/.
func shipped(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(process.Root() + "/deploy/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
