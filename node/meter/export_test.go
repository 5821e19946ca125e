package meter

import "testing"

var AppendLine = appendLine

// FlushAt makes intervals end at the given number of counters, until the test ends.
func FlushAt(t *testing.T, counters int) {
	old := flushCounters
	flushCounters = counters
	t.Cleanup(func() { flushCounters = old })
}
