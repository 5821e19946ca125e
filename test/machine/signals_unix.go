//go:build unix

package machine

import (
	"fmt"
	"syscall"
	"time"
)

// Pause and Resume are the signals that suspend and continue a process.
const (
	Pause  = syscall.SIGSTOP
	Resume = syscall.SIGCONT
)

// CPU returns the CPU time that this process has used, in user mode and in the kernel together.
func CPU() (time.Duration, error) {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		return 0, fmt.Errorf("getrusage: %w", err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano()), nil
}
