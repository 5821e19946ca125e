//go:build linux || darwin || freebsd

package doctor

import (
	"errors"
	"syscall"
)

// room returns how many bytes of a file system an ordinary user can still have, and its size. Both are 0 if they are not known.
func room(dir string) (free, size uint64) {
	var s syscall.Statfs_t
	if syscall.Statfs(dir, &s) != nil {
		return 0, 0
	}
	return uint64(max(s.Bavail, 0)) * uint64(s.Bsize), s.Blocks * uint64(s.Bsize)
}

func isInUse(err error) bool { return errors.Is(err, syscall.EADDRINUSE) }
