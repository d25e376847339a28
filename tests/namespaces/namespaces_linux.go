// Package namespaces runs the tests of a package in separate network, mount and process
// namespaces. The tests can use any port, and all their processes end with them, even if
// the tests are killed.
package namespaces

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/skein-mesh/skein/tests/internal/rerun"
)

// Run runs the tests and returns the status to exit with. TestMain calls it.
func Run(m *testing.M) int {
	if os.Getenv(rerun.Inside) == "" {
		return enter()
	}
	if err := setUp(); err != nil {
		fmt.Fprintln(os.Stderr, "prepare the namespaces:", err)
		return 1
	}
	return m.Run()
}

// enter runs this program again in new namespaces and returns its status.
func enter() int {
	cmd := rerun.Command(os.Args[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	err := cmd.Run()
	var exit *exec.ExitError
	switch {
	case err == nil:
		return 0
	case errors.As(err, &exit):
		return max(exit.ExitCode(), 1) // -1 is a signal
	}
	fmt.Fprintln(os.Stderr, "create namespaces for the tests, which must run as root (CAP_SYS_ADMIN):", err)
	return 1
}

// setUp enables the loopback interface, and mounts a /proc for the new process namespace.
func setUp() error {
	if err := unix.Mount("none", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("make mounts private: %w", err)
	}
	if err := unix.Mount("proc", "/proc", "proc", 0, ""); err != nil {
		return fmt.Errorf("mount /proc: %w", err)
	}
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM, 0)
	if err != nil {
		return fmt.Errorf("open a socket: %w", err)
	}
	defer func() { _ = unix.Close(socket) }() // only needed to configure the loopback
	loopback, err := unix.NewIfreq("lo")
	if err != nil {
		return fmt.Errorf("create a request for the loopback: %w", err)
	}
	loopback.SetUint16(unix.IFF_UP | unix.IFF_RUNNING)
	if err := unix.IoctlIfreq(socket, unix.SIOCSIFFLAGS, loopback); err != nil {
		return fmt.Errorf("enable the loopback: %w", err)
	}
	return nil
}
