package doctor

import (
	"errors"

	"golang.org/x/sys/windows"
)

// diskSpace returns the bytes available to this user on the file system of dir, and its size. Both
// are 0 if unknown.
func diskSpace(dir string) (free, size uint64) {
	name, err := windows.UTF16PtrFromString(dir)
	if err != nil || windows.GetDiskFreeSpaceEx(name, &free, &size, nil) != nil {
		return 0, 0
	}
	return free, size
}

func isInUse(err error) bool { return errors.Is(err, windows.WSAEADDRINUSE) }
