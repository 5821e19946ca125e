package diskspace

import "golang.org/x/sys/windows"

// Of returns the bytes available to this user on the file system of dir, and its size. Both
// are 0 if unknown.
func Of(dir string) (free, size uint64) {
	name, err := windows.UTF16PtrFromString(dir)
	if err != nil || windows.GetDiskFreeSpaceEx(name, &free, &size, nil) != nil {
		return 0, 0
	}
	return free, size
}
