//go:build !race

package machine

// Race reports whether the race detector is enabled.
const Race = false
