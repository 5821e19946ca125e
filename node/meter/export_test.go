package meter

import "testing"

var AppendLine = appendLine

// FlushAt has intervals end at so many cells, until the test ends.
func FlushAt(t *testing.T, cells int) {
	was := flushCells
	flushCells = cells
	t.Cleanup(func() { flushCells = was })
}
