package llmproxy

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/drossel-dev/drossel/cmd/internal/atomicfile"
)

// A callStore keeps a file for each running background call, so that a restarted node can settle it.
// Without a directory it keeps nothing.
type callStore struct {
	dir string
	log *slog.Logger
}

const callExtension = ".call"

// save reports whether it has stored c.
func (s callStore) save(c *backgroundCall) bool {
	if s.dir == "" {
		return false
	}
	if c.file == "" {
		c.file = filepath.Join(s.dir, rand.Text()+callExtension)
	}
	err := os.MkdirAll(s.dir, 0o700)
	if err == nil {
		err = atomicfile.Write(c.file, func(w io.Writer) error { return json.NewEncoder(w).Encode(c) })
	}
	if err != nil {
		s.log.Warn("could not store a background call; if this node stops, it is charged as an estimate", "error", err)
	}
	return err == nil
}

func (s callStore) remove(c *backgroundCall) {
	if c.file != "" {
		_ = os.Remove(c.file) // settling it again has no effect
	}
}

func (s callStore) load() (all []*backgroundCall) {
	entries, err := os.ReadDir(s.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.log.Warn("could not list the stored background calls, so they are charged as estimates", "error", err)
	}
	for _, entry := range entries {
		if filepath.Ext(entry.Name()) != callExtension {
			continue
		}
		c := &backgroundCall{file: filepath.Join(s.dir, entry.Name())}
		text, err := os.ReadFile(c.file)
		if err == nil {
			err = json.Unmarshal(text, c)
		}
		if err != nil {
			s.log.Warn("could not read a background call, so it is charged as an estimate; delete its file",
				"file", c.file, "error", err)
			continue
		}
		all = append(all, c)
	}
	return all
}
