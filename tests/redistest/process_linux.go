package redistest

import "syscall"

// attributes also end a server if the tests panic or are killed.
func attributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
