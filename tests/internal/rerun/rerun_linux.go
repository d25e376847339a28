// Package rerun starts the running test binary again, in new network, mount and process namespaces.
package rerun

import (
	"os"
	"os/exec"
	"syscall"
)

// Inside is the variable that is set in the process that runs in the namespaces.
const Inside = "SKEIN_TESTS_INSIDE"

// Command prepares such a run. Tests that need the same addresses can run at the same time in this way.
func Command(args ...string) *exec.Cmd {
	cmd := exec.Command("/proc/self/exe", args...) //nolint:gosec,noctx // this program, whose own -timeout bounds it
	cmd.Env = append(os.Environ(), Inside+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWPID | syscall.CLONE_NEWNS,
		Pdeathsig:  syscall.SIGKILL,
	}
	return cmd
}
