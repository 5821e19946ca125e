package store

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/bbolt"

	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/internal/base/stall"
)

// auditPrefix starts the names of the bbolt buckets that hold the audit log, one for each kind of
// record. They are created on the first write, so that a directory can still be opened on a full
// disk.
//
// A record's key is its time. Its value is a sequence number followed by JSON. The numbers let
// trimAudit bound the log without counting the records.
const auditPrefix = "audit "

const sequenceBytes = 8

// KeepAudit appends audit records. It then deletes the records older than before, and the oldest
// ones in excess of limit. The error wraps ErrStore.
func (s *Store) KeepAudit(kind string, records []node.AuditRecord, before time.Time, limit int) error {
	name := []byte(auditPrefix + kind)
	if len(records) == 0 && (s.Hangs() || !s.hasExpired(name, before)) {
		return nil // avoid a write transaction
	}
	records = slices.Clone(records) // the write may be abandoned
	more := false
	err := s.update(func(tx *writer) error {
		b, err := tx.CreateBucketIfNotExists(name)
		if err != nil {
			return err
		}
		b.FillPercent = appendFill
		for i := range records {
			if err := putAuditRecord(tx, name, &records[i]); err != nil {
				return err
			}
		}
		more, err = trimAudit(tx, name, before, limit)
		return err
	})
	for err == nil && more {
		trimErr := s.update(func(tx *writer) (err error) {
			more, err = trimAudit(tx, name, before, limit)
			return err
		})
		if trimErr != nil {
			break // the records are stored, and the next call trims the rest
		}
	}
	if err != nil {
		return fmt.Errorf("%w: save the audit log in %s: %w", ErrStore, s.path, err)
	}
	return nil
}

// hasExpired reports whether the named bucket has a record older than before.
func (s *Store) hasExpired(name []byte, before time.Time) (ok bool) {
	_ = s.db.View(func(tx *bbolt.Tx) error { // the function returns no error
		if b := tx.Bucket(name); b != nil {
			k, _ := b.Cursor().First()
			ok = k != nil && bytes.Compare(k, timeKey(before)) < 0
		}
		return nil
	})
	return ok
}

func putAuditRecord(tx *writer, name []byte, r *node.AuditRecord) error {
	b := tx.Bucket(name)
	for ; ; r.Time = r.Time.Add(1) { // the time is taken if the clock has gone backwards
		text, err := json.Marshal(r)
		if err != nil {
			return err
		}
		key := timeKey(r.Time)
		old := b.Get(key)
		if bytes.HasSuffix(old, text) { // a write that timed out has succeeded after all
			return nil
		}
		if old != nil {
			continue
		}
		number, err := b.NextSequence()
		if err != nil {
			return err
		}
		return tx.put(name, key, append(binary.BigEndian.AppendUint64(nil, number), text...))
	}
}

// ReplaceAudit overwrites the stored audit records that have the same times as records. The error
// wraps ErrStore.
func (s *Store) ReplaceAudit(kind string, records []node.AuditRecord) error {
	err := s.update(func(tx *writer) error {
		b := tx.Bucket([]byte(auditPrefix + kind))
		if b == nil {
			return nil
		}
		for i := range records {
			key := timeKey(records[i].Time)
			old := b.Get(key)
			if len(old) < sequenceBytes {
				continue // the record has expired in the meantime
			}
			text, err := json.Marshal(&records[i])
			if err != nil {
				return err
			}
			value := append(bytes.Clone(old[:sequenceBytes]), text...)
			if err := tx.put([]byte(auditPrefix+kind), key, value); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("%w: erase a key from the audit log in %s: %w", ErrStore, s.path, err)
	}
	return nil
}

// trimBatch bounds the records that one transaction deletes, and so its memory.
const trimBatch = 10_000

// trimAudit deletes records, oldest first, until it reaches one that is among the newest limit and
// not older than before. more reports that it has stopped at trimBatch.
func trimAudit(tx *writer, name []byte, before time.Time, limit int) (more bool, err error) {
	b := tx.Bucket(name)
	oldest := timeKey(before)
	var keys [][]byte
	c := b.Cursor()
	for k, v := c.First(); k != nil && len(keys) < trimBatch; k, v = c.Next() {
		if bytes.Compare(k, oldest) >= 0 &&
			(len(v) < sequenceBytes || binary.BigEndian.Uint64(v)+uint64(limit) > b.Sequence()) {
			break
		}
		keys = append(keys, k)
	}
	for _, k := range keys {
		if err := tx.put(name, k, nil); err != nil {
			return false, err
		}
	}
	return len(keys) == trimBatch, nil
}

// Audit returns up to limit audit records that are newer than after, oldest first. The error wraps
// ErrStore.
func (s *Store) Audit(kind string, after time.Time, limit int) (records []node.AuditRecord, err error) {
	if s.Hangs() { // a write may hold the database's locks
		return nil, fmt.Errorf("%w: read the audit log in %s: %w", ErrStore, s.path, stall.ErrHung)
	}
	err = s.db.View(func(tx *bbolt.Tx) error {
		b := tx.Bucket([]byte(auditPrefix + kind))
		if b == nil {
			return nil
		}
		c := b.Cursor()
		for k, v := c.Seek(timeKey(after.Add(1))); k != nil && len(records) < limit; k, v = c.Next() {
			var r node.AuditRecord
			if err := json.Unmarshal(v[min(len(v), sequenceBytes):], &r); err != nil {
				return err
			}
			records = append(records, r)
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("%w: read the audit log in %s: %w", ErrStore, s.path, err)
	}
	return records, nil
}

// timeKey returns a database key that sorts by time.
func timeKey(t time.Time) []byte {
	if t.Before(time.Unix(0, 0)) {
		return make([]byte, sequenceBytes)
	}
	return binary.BigEndian.AppendUint64(nil, uint64(t.UnixNano()))
}
