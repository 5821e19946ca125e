//go:build unix

package atomicfile

import (
	"os"
	"syscall"
)

// keepOwner gives f the owner and group of another file. A node often runs as its own user, while
// administrators run as root.
func keepOwner(f *os.File, of os.FileInfo) error {
	if s, ok := of.Sys().(*syscall.Stat_t); ok {
		return f.Chown(int(s.Uid), int(s.Gid))
	}
	return nil
}
