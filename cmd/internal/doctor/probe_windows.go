package doctor

import (
	"errors"

	"golang.org/x/sys/windows"
)

// room returns how many bytes of a file system this user can still have, and its size. Both are 0 if they are not known.
func room(dir string) (free, size uint64) {
	name, err := windows.UTF16PtrFromString(dir)
	if err != nil || windows.GetDiskFreeSpaceEx(name, &free, &size, nil) != nil {
		return 0, 0
	}
	return free, size
}

func isInUse(err error) bool { return errors.Is(err, windows.WSAEADDRINUSE) }
