//go:build !linux && !darwin && !freebsd && !windows

package doctor

import "strings"

// diskSpace returns zeros, because disk space is unknown on this platform.
func diskSpace(string) (free, size uint64) { return 0, 0 }

func isInUse(err error) bool { return strings.Contains(err.Error(), "in use") }
