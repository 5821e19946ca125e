//go:build linux || darwin || freebsd

package doctor

import (
	"errors"
	"syscall"
)

// diskSpace returns the bytes available to an unprivileged user on the file system of dir, and its
// size. Both are 0 if unknown.
func diskSpace(dir string) (free, size uint64) {
	var s syscall.Statfs_t
	if syscall.Statfs(dir, &s) != nil {
		return 0, 0
	}
	return uint64(max(s.Bavail, 0)) * uint64(s.Bsize), s.Blocks * uint64(s.Bsize)
}

func isInUse(err error) bool { return errors.Is(err, syscall.EADDRINUSE) }
