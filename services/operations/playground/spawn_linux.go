package playground

import (
	"os/exec"
	"syscall"
)

// tieToParent makes the kernel kill a child when its parent dies, however that happens, and keeps the terminal's signals away
// from it, since the supervisor stops its children in order.
func tieToParent(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
