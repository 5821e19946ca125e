//go:build !linux

package bench

import (
	"errors"
	"time"
)

func (d daemon) cpu() (time.Duration, error) {
	return 0, errors.New("measuring the CPU time of another process needs Linux")
}
