package store

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// An import writes top-ups before their usage, so a part of it would return spent credits. A marker file therefore
// blocks the directory until the import has ended. It is named after the time of the backup or export, so that
// importing another file does not remove it.

const unfinishedImportPrefix = "unfinished-import-"

func unfinishedImportFile(exported time.Time) string {
	return unfinishedImportPrefix + exported.UTC().Format("20060102T150405.000000000")
}

// checkImports fails if an import into dir has begun, and not ended. The error wraps ErrStore.
func checkImports(dir string) error {
	files, _ := os.ReadDir(dir) // the callers report an unreadable directory
	for _, f := range files {
		if exported, ok := strings.CutPrefix(f.Name(), unfinishedImportPrefix); ok {
			return fmt.Errorf("%w: %s has only a part of the backup or export from %s UTC, so spent credits could "+
				"return: repeat drossel state import with that file. To accept the incomplete data instead, delete %s",
				ErrStore, dir, exported, filepath.Join(dir, f.Name()))
		}
	}
	return nil
}
