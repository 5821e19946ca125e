package machine

import (
	"os/exec"
	"syscall"
)

// EndWithTests makes the kernel kill cmd's process when the test process exits, even if it crashes.
func EndWithTests(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
}
