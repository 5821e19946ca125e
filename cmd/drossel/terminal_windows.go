package main

import (
	"os"

	"golang.org/x/sys/windows"
)

// obeySequences has a console obey the sequences of a terminal, if it can.
func obeySequences(console *os.File) {
	var mode uint32
	if h := windows.Handle(console.Fd()); windows.GetConsoleMode(h, &mode) == nil {
		windows.SetConsoleMode(h, mode|windows.ENABLE_VIRTUAL_TERMINAL_PROCESSING)
	}
}
