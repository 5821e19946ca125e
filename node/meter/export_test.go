package meter

import "testing"

var AppendLine = appendLine

// FlushAt makes intervals end at the given number of counters, until the test ends.
func FlushAt(t *testing.T, counters int) {
	old := flushCounters
	flushCounters = counters
	t.Cleanup(func() { flushCounters = old })
}

// FlushAtBytes makes intervals end at the given size of their journal, until the test ends.
func FlushAtBytes(t *testing.T, size int64) {
	old := flushBytes
	flushBytes = size
	t.Cleanup(func() { flushBytes = old })
}

// StopFlushing ends the background flushes, as a disk does that hangs.
func (m *Meter) StopFlushing() {
	m.stop()
	m.loops.Wait()
}
