package store

import (
	"archive/tar"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"

	"github.com/drossel-dev/drossel/node"
)

// restoredPoliciesFile has the policies of an imported backup.
const restoredPoliciesFile = "restored-policies.yaml"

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
