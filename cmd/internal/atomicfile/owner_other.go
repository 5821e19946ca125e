//go:build !unix

package atomicfile

import "os"

// keepOwner does nothing on this system, where a file inherits the owner of its directory.
func keepOwner(*os.File, os.FileInfo) error { return nil }
