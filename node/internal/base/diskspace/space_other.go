//go:build !linux && !darwin && !freebsd && !windows

package diskspace

// Of returns zeros, because disk space is unknown on this platform.
func Of(string) (free, size uint64) { return 0, 0 }
