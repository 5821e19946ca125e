package main

import "os"

// heapRoom is how much garbage a daemon may make between two collections, beyond what GOGC allows. Its heap is a few megabytes unless it has many
// keys, so under load it would collect dozens of times a second.
const heapRoom = 16 << 20

// ballast counts as live heap. It is never written, so it takes no memory itself.
var ballast []byte

// collectLessOften does nothing if the operator has tuned the collector.
func collectLessOften() {
	if ballast == nil && os.Getenv("GOGC") == "" && os.Getenv("GOMEMLIMIT") == "" {
		ballast = make([]byte, heapRoom)
	}
}
