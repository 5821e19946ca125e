package bench

import (
	"time"

	"golang.org/x/sys/unix"
)

// cpu returns the CPU time of a process. /proc has it only in ticks, which is too coarse for an idle one.
func (d daemon) cpu() (time.Duration, error) {
	var used unix.Timespec
	err := unix.ClockGettime(int32(^d.pid<<3|2), &used) // the clock that clock_getcpuclockid(3) returns
	return time.Duration(used.Nano()), err
}
