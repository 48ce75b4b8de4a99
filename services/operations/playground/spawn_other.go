//go:build !linux

package playground

import (
	"os/exec"
	"syscall"
)

// tieToParent keeps the terminal's signals away from a child, since the supervisor stops its children in order. Only Linux can
// also terminate a child when its parent is killed.
func tieToParent(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
}
