//go:build !windows

package main

import "os"

// obeySequences has nothing to do: only Windows has to be told.
func obeySequences(*os.File) {}
