package skeintest

import (
	"os/exec"
	"syscall"
)

// endWithParent stops Skein even if the test exits without its cleanup, as it does after a timeout.
func endWithParent(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
}
