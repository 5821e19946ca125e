//go:build !linux && !darwin && !freebsd && !windows

package doctor

import "strings"

// room returns 0 and 0: the room on a disk is not known here.
func room(string) (free, size uint64) { return 0, 0 }

func isInUse(err error) bool { return strings.Contains(err.Error(), "in use") }
