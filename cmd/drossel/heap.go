package main

import "os"

// ballastBytes is how much garbage the daemon may produce between two collections, beyond what GOGC
// allows. Unless it has many keys, its heap is a few megabytes, so under load it would otherwise
// collect dozens of times a second.
const ballastBytes = 16 << 20

// ballast counts as live heap. It is never written, so it uses no physical memory.
var ballast []byte

// addBallast makes garbage collections less frequent, unless the operator has tuned the collector.
func addBallast() {
	if ballast == nil && os.Getenv("GOGC") == "" && os.Getenv("GOMEMLIMIT") == "" {
		ballast = make([]byte, ballastBytes)
	}
}
