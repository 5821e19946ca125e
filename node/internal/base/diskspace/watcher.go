package diskspace

import (
	"sync"
	"time"
)

// readTimeout is how long a caller waits for a disk that hangs.
const readTimeout = 100 * time.Millisecond

// A Watcher reads the free space of some directories. It is safe for concurrent use.
type Watcher struct {
	Dirs []string

	mu         sync.Mutex
	reading    bool
	free, size uint64
}

// Fullest returns the figures of the file system with the least free space, or zeros if none is
// known. While a disk hangs, it returns the previous figures.
func (w *Watcher) Fullest() (free, size uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.Dirs) > 0 && !w.reading {
		w.reading = true
		w.mu.Unlock()
		done := make(chan struct{})
		go w.read(done)
		select {
		case <-done:
		case <-time.After(readTimeout):
		}
		w.mu.Lock()
	}
	return w.free, w.size
}

func (w *Watcher) read(done chan<- struct{}) {
	defer close(done)
	var least, total uint64
	for _, dir := range w.Dirs {
		if free, size := Of(dir); size > 0 && (total == 0 || free < least) {
			least, total = free, size
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.free, w.size = least, total
	w.reading = false
}
