package store

import (
	"archive/tar"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/drossel-dev/drossel/node"
)

// Files that Import creates for a backup.
const (
	originFile           = "restored-from.json"
	restoredPoliciesFile = "restored-policies.yaml"
)

// VerifyFile reads a backup or an export to its end, and fails unless it is complete and intact. If
// progress is not nil, it is called whenever a backup reports how far it has got.
func VerifyFile(r io.Reader, progress func(BackupSummary)) (sum Summary, err error) {
	unzipped, err := gzip.NewReader(r)
	if err != nil {
		return sum, fmt.Errorf("not a backup or a state export: %w", err)
	}
	archive := tar.NewReader(unzipped)
	hasGroups := false
	for err == nil {
		var file *tar.Header
		if file, err = archive.Next(); err != nil {
			break
		}
		switch file.Name {
		case stateHeader, stateSummary:
			err = json.NewDecoder(archive).Decode(&sum)
			if progress != nil && sum.Backup != nil {
				progress(*sum.Backup)
			}
		case stateGroups:
			hasGroups = true
		case stateFailure:
			reason, _ := io.ReadAll(io.LimitReader(archive, 4096))
			return sum, errors.New(string(reason))
		}
	}
	if err == io.EOF {
		_, err = io.Copy(io.Discard, unzipped) // the checksum is at the end
	}
	if err == nil && (!hasGroups || sum.Backup != nil && sum.Backup.Ended.IsZero()) {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return sum, fmt.Errorf("the data is incomplete or damaged: %w", err)
	}
	return sum, nil
}

// An Origin has the settings of a cluster without which its keys cannot be found in a backup.
type Origin struct {
	Partitions int `json:"partitions"`
	// Fingerprint identifies the cluster's secret.
	Fingerprint string `json:"fingerprint"`
}

// CheckOrigin fails if the directory was restored from the backup of a cluster with another secret
// or number of partitions. node.New calls it. The error wraps ErrStore.
func (s *Store) CheckOrigin(partitions int, fingerprint string) error {
	name := filepath.Join(s.dir, originFile)
	text, err := os.ReadFile(name)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	var origin Origin
	if err == nil {
		err = json.Unmarshal(text, &origin)
	}
	switch {
	case err != nil:
		return fmt.Errorf("%w: %s: %w: delete it to skip the comparison with the backup's cluster", ErrStore, name, err)
	case origin.Fingerprint != fingerprint:
		return fmt.Errorf("%w: %s was restored from a cluster with another secret, so none of its keys would be "+
			"found: use that cluster's --secret-file, or an empty directory", ErrStore, s.dir)
	case origin.Partitions != partitions:
		return fmt.Errorf("%w: %s was restored from a cluster with another number of partitions, so its counts would "+
			"not be found: use --partitions %d, or an empty directory", ErrStore, s.dir, origin.Partitions)
	}
	return nil
}

// importOrigin records where a backup comes from. b is nil for an export.
func (s *Store) importOrigin(b *BackupSummary) error {
	if b == nil {
		return nil
	}
	if err := s.CheckOrigin(b.Partitions, b.Fingerprint); err != nil {
		return err
	}
	return writeFile(filepath.Join(s.dir, originFile), func(w io.Writer) error { return json.NewEncoder(w).Encode(b.Origin) })
}

func (s *Store) importPolicies(r io.Reader) error {
	return writeFile(filepath.Join(s.dir, restoredPoliciesFile), func(w io.Writer) error {
		_, err := io.Copy(w, r)
		return err
	})
}

// importBreakers merges breakers with the stored ones. The later change of each wins.
func (s *Store) importBreakers(r io.Reader) error {
	all, err := s.Breakers()
	if err != nil {
		return err
	}
	for dec := json.NewDecoder(r); dec.More(); {
		var b node.Breaker
		if err := dec.Decode(&b); err != nil {
			return err
		}
		i := slices.IndexFunc(all, func(old node.Breaker) bool { return old.Policy == b.Policy })
		if i < 0 {
			all = append(all, b)
		} else if b.Number > all[i].Number {
			all[i] = b
		}
	}
	return s.KeepBreakers(all)
}
