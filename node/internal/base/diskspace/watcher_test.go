package diskspace

import (
	"path/filepath"
	"testing"
	"testing/synctest"
)

func TestFullestSkipsUnknownDirectories(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := Watcher{Dirs: []string{t.TempDir(), filepath.Join(t.TempDir(), "missing")}}
		if free, size := w.Fullest(); free == 0 || free > size {
			t.Errorf("%d of %d bytes are free", free, size)
		}
	})
}
