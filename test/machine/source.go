package machine

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
)

// TrackSource makes the files of the module an input of the running tests. Call it from a test, and
// not from TestMain, before another process builds or reads those files.
//
// The go command reuses a result unless the test binary, or a file that a test has opened, has changed.
// It sees neither TestMain nor child processes, and it ignores files outside the module.
func TrackSource() { trackSource() }

var trackSource = sync.OnceFunc(func() {
	root := moduleRoot()
	// The root is not opened, because its entry for .git changes with every commit.
	for _, name := range []string{"go.mod", "go.sum", "README.md", "bucket", "cmd", "node", "ring", "test", "transport"} {
		// Opening a directory records the names, sizes and times of its files.
		_ = filepath.WalkDir(filepath.Join(root, name), func(_ string, d fs.DirEntry, err error) error {
			if err == nil && d.IsDir() && (d.Name() == "node_modules" || strings.HasPrefix(d.Name(), ".")) {
				return fs.SkipDir
			}
			return nil
		})
	}
})

// moduleRoot returns the nearest directory above the working directory that has a go.mod.
func moduleRoot() string {
	dir, _ := os.Getwd()
	for dir != filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			break
		}
		dir = filepath.Dir(dir)
	}
	return dir
}
