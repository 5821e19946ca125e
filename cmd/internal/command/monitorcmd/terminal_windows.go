package monitorcmd

import (
	"os"

	"golang.org/x/sys/windows"
)

// enableANSI makes a console interpret ANSI escape sequences, if it supports them.
func enableANSI(console *os.File) {
	var mode uint32
	if h := windows.Handle(console.Fd()); windows.GetConsoleMode(h, &mode) == nil {
		windows.SetConsoleMode(h, mode|windows.ENABLE_VIRTUAL_TERMINAL_PROCESSING)
	}
}
