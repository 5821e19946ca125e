package arrears

import (
	"slices"
	"sync"
)

// maxLeavers is far more than the processes that leave at one time.
const maxLeavers = 1024

// Leavers lists the latest processes that are about to stop, and whose usage cannot wait for room.
// The zero value is empty. All methods are safe for concurrent use.
type Leavers struct {
	mu        sync.Mutex
	processes []string
}

// Add lists a process.
func (l *Leavers) Add(process string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if slices.Contains(l.processes, process) {
		return
	}
	if len(l.processes) == maxLeavers {
		l.processes = l.processes[1:]
	}
	l.processes = append(l.processes, process)
}

// Has reports whether a process is listed.
func (l *Leavers) Has(process string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Contains(l.processes, process)
}
