//go:build linux || darwin || freebsd

package diskspace

import "syscall"

// Of returns the bytes available to an unprivileged user on the file system of dir, and its
// size. Both are 0 if unknown.
func Of(dir string) (free, size uint64) {
	var s syscall.Statfs_t
	if syscall.Statfs(dir, &s) != nil {
		return 0, 0
	}
	return uint64(max(s.Bavail, 0)) * uint64(s.Bsize), s.Blocks * uint64(s.Bsize)
}
