//go:build !linux && !darwin && !freebsd && !windows

package doctor

import "strings"

func isInUse(err error) bool { return strings.Contains(err.Error(), "in use") }
