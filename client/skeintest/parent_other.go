//go:build !linux

package skeintest

import "os/exec"

// endWithParent needs a feature of Linux.
func endWithParent(*exec.Cmd) {}
