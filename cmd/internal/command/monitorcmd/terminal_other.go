//go:build !windows

package main

import "os"

// enableANSI does nothing: only Windows consoles need it.
func enableANSI(*os.File) {}
