//go:build !linux

package machine

import "os/exec"

// EndWithTests does nothing, because only Linux can kill a process when its parent exits.
func EndWithTests(*exec.Cmd) {}
