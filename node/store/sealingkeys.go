package store

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// Without a cluster secret, the LLM proxy keeps the key that seals IDs in the data directory. Its clients store
// those IDs, so a restored node needs the key.
const (
	sealingDir     = "llm"
	sealingKeyFile = "ids.key"
	importedKeys   = "ids.*.key" // only open IDs

	// stateSealingKey occurs once for each key, first for the one that seals. Older releases ignore it.
	stateSealingKey = "llm-ids.key"
)

// sealingKeys returns the keys of the directory, and describes those that it cannot read.
func (s *Store) sealingKeys() (keys [][]byte, omitted []string) {
	dir := os.DirFS(filepath.Join(s.dir, sealingDir))
	imported, _ := fs.Glob(dir, importedKeys) // the pattern is valid
	for _, name := range append([]string{sealingKeyFile}, imported...) {
		switch key, err := fs.ReadFile(dir, name); {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil, len(key) != sha256.Size:
			omitted = append(omitted, fmt.Sprintf("%s/%s, which is unreadable or damaged", sealingDir, name))
		default:
			keys = append(keys, key)
		}
	}
	return keys, omitted
}

// WriteLocal saves the sealing keys of the node that makes the backup.
func (b *backupWriter) WriteLocal(store any) error {
	s, ok := store.(*Store)
	if !ok {
		return nil
	}
	keys, omitted := s.sealingKeys()
	b.sum.Omitted = append(b.sum.Omitted, omitted...)
	for _, key := range keys {
		if err := b.addFile(stateSealingKey, key); err != nil {
			return err
		}
	}
	return nil
}

// importSealingKey adds a key. It replaces no intact one, because that would end the conversations sealed with it.
func (s *Store) importSealingKey(r io.Reader) error {
	key, err := io.ReadAll(io.LimitReader(r, sha256.Size+1))
	if err != nil {
		return err
	}
	if len(key) != sha256.Size {
		return fmt.Errorf("%s is damaged: want %d bytes", stateSealingKey, sha256.Size)
	}
	dir := filepath.Join(s.dir, sealingDir)
	name := sealingKeyFile
	switch own, err := os.ReadFile(filepath.Join(dir, name)); {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return err
	case bytes.Equal(own, key):
		return nil
	case len(own) == sha256.Size:
		name = fmt.Sprintf("ids.%.8x.key", sha256.Sum256(key))
	}
	if err := os.MkdirAll(dir, dirMode); err != nil {
		return err
	}
	return writeFile(filepath.Join(dir, name), writeBytes(key))
}

func writeBytes(content []byte) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := w.Write(content)
		return err
	}
}
