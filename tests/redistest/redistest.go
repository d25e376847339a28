// Package redistest starts real Redis servers for tests.
package redistest

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/rueidis"
)

// startTime is the maximum time until a server accepts connections.
const startTime = 20 * time.Second

// Server is a real redis-server with its own loopback address.
type Server struct {
	Host, folder string
	Args         []string
	Process      *os.Process
	exited       chan struct{}
}

// hostsPerProcess is the number of servers that the running tests of a process can have.
const hostsPerProcess = 250

var hosts struct { //nolint:gochecknoglobals // all tests of a process share its addresses
	next  atomic.Int64
	inUse [hostsPerProcess]atomic.Bool
}

// reserveHost returns a loopback address that no other server gets until the test ends.
func reserveHost(tb testing.TB) string {
	tb.Helper()
	pid := os.Getpid()
	for range hostsPerProcess {
		if n := hosts.next.Add(1) % hostsPerProcess; hosts.inUse[n].CompareAndSwap(false, true) {
			tb.Cleanup(func() { hosts.inUse[n].Store(false) })
			return fmt.Sprintf("127.%d.%d.%d", 128+pid>>8&63, pid&255, 1+n)
		}
	}
	tb.Fatalf("the running tests have %d servers already", hostsPerProcess)
	return ""
}

// Start starts a server with these arguments. With -short, it skips the test.
func Start(tb testing.TB, args ...string) *Server {
	tb.Helper()
	if testing.Short() {
		tb.Skip("it needs Redis; make check runs it")
	}
	s := &Server{Host: reserveHost(tb), folder: tb.TempDir(), Args: args}
	s.Run(tb)
	return s
}

// Run starts the process, and returns when it accepts connections.
func (s *Server) Run(tb testing.TB) {
	tb.Helper()
	path, err := exec.LookPath("redis-server")
	if err != nil {
		tb.Fatalf("%v: run .ci/install check first", err)
	}
	config := filepath.Join(s.folder, "redis.conf") // sentinels need a file; keep what they wrote
	if _, err := os.Stat(config); err != nil {
		if err := os.WriteFile(config, nil, 0o600); err != nil {
			tb.Fatal(err)
		}
	}
	args := []string{config, "--bind", s.Host, "--port", "6379", "--dir", s.folder}
	if !slices.Contains(s.Args, "--sentinel") { // other servers cannot learn the address from connections
		args = append(args, "--save", "", "--replica-announce-ip", s.Host, "--cluster-announce-ip", s.Host)
	}
	cmd := exec.Command(path, append(args, s.Args...)...) //nolint:gosec,noctx // the tests choose the arguments, and stop the server by signals
	cmd.SysProcAttr = attributes()
	out, err := cmd.StdoutPipe()
	if err != nil {
		tb.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		tb.Fatal(err)
	}
	s.Process = cmd.Process
	exited := make(chan struct{})
	s.exited = exited
	tb.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have ended
		<-exited
	})
	ready := make(chan bool, 1)
	go func() {
		defer close(exited)
		for lines := bufio.NewScanner(out); lines.Scan(); {
			if strings.Contains(lines.Text(), "Ready to accept connections") || strings.Contains(lines.Text(), "Sentinel ID is") {
				select { // Redis 7.2 prints it for each port
				case ready <- true:
				default:
				}
			}
			tb.Log(s.Host, lines.Text())
		}
		_ = cmd.Wait() // killed
	}()
	select {
	case <-ready:
	case <-exited:
		tb.Fatal("redis-server ended")
	case <-time.After(startTime):
		tb.Fatal("redis-server does not accept connections")
	}
}

// Restart kills the process, and starts it with what it has saved.
func (s *Server) Restart(tb testing.TB) {
	tb.Helper()
	s.Signal(tb, syscall.SIGKILL)
	<-s.exited
	s.Run(tb)
}

// Signal sends a signal to the process, such as SIGSTOP.
func (s *Server) Signal(tb testing.TB, signal syscall.Signal) {
	tb.Helper()
	if err := s.Process.Signal(signal); err != nil {
		tb.Fatal(err)
	}
}

// Do runs a command, such as "CONFIG SET save 1", and returns its result.
func (s *Server) Do(tb testing.TB, command string) string {
	tb.Helper()
	c, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{s.Host + ":6379"}, Password: s.password(), ForceSingleClient: true, DisableCache: true})
	if err != nil {
		tb.Fatal(err)
	}
	defer c.Close()
	result, err := c.Do(tb.Context(), c.B().Arbitrary(strings.Fields(command)...).Build()).ToAny()
	if err != nil {
		tb.Fatalf("%s: %v", command, err)
	}
	return fmt.Sprint(result)
}

func (s *Server) password() string {
	if i := slices.Index(s.Args, "--requirepass"); i >= 0 {
		return s.Args[i+1]
	}
	return ""
}

// Address returns the URL of the server.
func (s *Server) Address() string { return "redis://" + s.Host + ":6379/0" }
