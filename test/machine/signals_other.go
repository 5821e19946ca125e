//go:build !unix

package machine

import (
	"errors"
	"syscall"
	"time"
)

// Pause and Resume are placeholders for the signals that suspend and continue a process, which
// Windows does not have.
const (
	Pause  = syscall.Signal(-1)
	Resume = syscall.Signal(-2)
)

// CPU returns the CPU time that this process has used, in user mode and in the kernel together.
func CPU() (time.Duration, error) {
	return 0, errors.New("reading the CPU time of a process requires Unix")
}
