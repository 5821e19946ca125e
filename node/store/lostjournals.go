package store

import (
	"go.etcd.io/bbolt"

	"github.com/drossel-dev/drossel/node/internal/partition/custody"
)

// Top-ups without their usage would return all spent credits. So the database records that it has a journal, and
// counts as damaged if it has top-ups, and no journal can be read.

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
	var sum Summary
	err := s.db.View(func(tx *bbolt.Tx) error {
		return tx.Bucket(entriesBucket).ForEach(func(_, v []byte) error {
			sum.countEntry(string(v[min(numberBytes, len(v)):]))
			return nil
		})
	})
	if err != nil || sum.Balances == 0 {
		return err
	}
	s.log.Error("the journals are missing or unreadable, so spent credits are fetched from the other nodes. "+
		"If no node has them, restore a backup with drossel state import", "dir", s.dir)
	if err := s.changeRoster(custody.MarkDamaged); err != nil {
		return err
	}
	return s.putRecord(hasJournalKey, false)
}
