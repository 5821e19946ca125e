package store

import (
	"go.etcd.io/bbolt"

	"github.com/drossel-dev/drossel/node/internal/partition/custody"
)

// Top-ups without their usage would return all spent credits. So the database records that it has a journal, and
// counts as damaged if it has top-ups, and a journal is damaged or none can be read.

var hasJournalKey = []byte("has-journal")

// noteJournal records that a journal has been written. After a failure, the next process tries again.
func (s *Store) noteJournal() {
	var noted bool
	if s.getRecord(hasJournalKey, &noted) == nil && !noted {
		_ = s.putRecord(hasJournalKey, true)
	}
}

// noteLostJournals must be called if no journal can be read.
func (s *Store) noteLostJournals() error {
	var hadJournal bool
	if err := s.getRecord(hasJournalKey, &hadJournal); err != nil || !hadJournal {
		return err
	}
	if noted, err := s.noteLostUsage(); !noted || err != nil {
		return err
	}
	return s.putRecord(hasJournalKey, false)
}

// noteLostUsage makes the database count as damaged, if it has top-ups.
func (s *Store) noteLostUsage() (noted bool, err error) {
	var sum Summary
	err = s.db.View(func(tx *bbolt.Tx) error {
		return tx.Bucket(entriesBucket).ForEach(func(_, v []byte) error {
			sum.countEntry(string(v[min(numberBytes, len(v)):]))
			return nil
		})
	})
	if err != nil || sum.Balances == 0 {
		return false, err
	}
	s.log.Error("journals are missing or damaged, so spent credits are fetched from the other nodes. "+
		"If no node has them, restore a backup with drossel state import", "dir", s.dir)
	return true, s.changeRoster(custody.MarkDamaged)
}
