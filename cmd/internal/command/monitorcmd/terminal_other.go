//go:build !windows

package monitorcmd

import (
	"os"
)

// enableANSI does nothing: only Windows consoles need it.
func enableANSI(*os.File) {}
