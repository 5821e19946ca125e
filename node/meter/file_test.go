package meter

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

func TestFilesShareDirectory(t *testing.T) {
	const writers, batches = 4, 50
	dir := t.TempDir()
	var wg sync.WaitGroup
	for w := range writers {
		wg.Go(func() {
			for i := range batches {
				sink := &Files{Dir: dir} // as after a restart, which truncates the last file
				if _, err := sink.Send(t.Context(), []Event{{JSON: fmt.Appendf(nil, `{"id":"%d-%d"}`, w, i)}}); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	seen := make(map[string]bool)
	files, _ := filepath.Glob(filepath.Join(dir, "*.jsonl"))
	for _, name := range files {
		text, _ := os.ReadFile(name)
		for line := range strings.Lines(string(text)) {
			seen[line] = true
		}
	}
	if len(seen) != writers*batches {
		t.Errorf("%d events, want %d", len(seen), writers*batches)
	}
}
