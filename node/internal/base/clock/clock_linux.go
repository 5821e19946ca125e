package clock

import (
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// suspendedTime returns how long the machine has been suspended since boot, or false if that cannot
// be measured now. CLOCK_BOOTTIME keeps running during suspension, and CLOCK_MONOTONIC does not.
// Neither follows changes of the wall clock.
//
// A thread that is preempted between the two readings would mistake the delay for suspension, and
// buckets would refill too early. So CLOCK_MONOTONIC is read before and after, and the result is
// used only if the two readings are close together.
func suspendedTime() (time.Duration, bool) {
	for range 100 {
		var before, boot, after unix.Timespec
		if !read(unix.CLOCK_MONOTONIC, &before) || !read(unix.CLOCK_BOOTTIME, &boot) ||
			!read(unix.CLOCK_MONOTONIC, &after) {
			return 0, false
		}
		if after.Nano()-before.Nano() < int64(100*time.Microsecond) {
			// Subtracting the later reading never overestimates. Truncating hides the jitter.
			return max(time.Duration(boot.Nano()-after.Nano()).Truncate(time.Millisecond), 0), true
		}
	}
	return 0, false
}

// read reads a clock. The call never blocks, so it uses RawSyscall: Syscall would wake the runtime's monitor thread.
func read(clock uintptr, into *unix.Timespec) bool {
	_, _, errno := unix.RawSyscall(unix.SYS_CLOCK_GETTIME, clock, uintptr(unsafe.Pointer(into)), 0)
	return errno == 0
}
