package store

import (
	"io"
	"path/filepath"
	"strings"

	"github.com/drossel-dev/drossel/node/internal/history/totals"
)

// stateHistory is one shard of the usage history in a backup. Older releases ignore it.
const stateHistory = "history.shard"

func historyDir(dataDir string) string { return filepath.Join(dataDir, "usage", totals.DirName) }

func (b *backupWriter) WriteHistory(shard []byte) error {
	b.sum.Backup.HistoryFiles++
	return b.addFile(stateHistory, shard)
}

func (b *backupWriter) OmitHistory(nodes []string) {
	b.sum.Omitted = append(b.sum.Omitted, "usage history that could not be read at "+strings.Join(nodes, ", "))
}

// A historyImporter creates the history of a data directory when it gets the first shard.
type historyImporter struct {
	dataDir string
	store   *totals.Store
}

func (h *historyImporter) add(r io.Reader) error {
	shard, err := io.ReadAll(r)
	if err == nil && h.store == nil {
		h.store, err = totals.Open(totals.Config{Dir: historyDir(h.dataDir)})
	}
	if err != nil {
		return err
	}
	return h.store.Import(shard)
}
