package store

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
	"go.etcd.io/bbolt"
)

// bbolt has no checksums for data, and older releases must be able to read every record, so
// checksums are stored in a separate bucket. Records are grouped into sections, and damage costs
// only the affected section. A section's checksum is the sum of the hashes of its records.
//
// Older releases do not update the checksums. So each update "seals" them with its transaction ID,
// and they are valid only if that is the database's latest transaction. Otherwise the records are
// trusted, and the checksums are recomputed.
var (
	checksumsBucket = []byte("checksums")
	sealKey         = []byte{0} // holds the transaction ID and its complement
)

// sectionOf returns the section of a record: the name of its bucket, a zero byte, and a prefix of its key.
func sectionOf(name, key []byte) string {
	switch {
	case bytes.Equal(name, entriesBucket):
		key = key[:min(len(key), 1)]
	case bytes.HasPrefix(name, []byte(auditPrefix)):
		key = key[:min(len(key), 2)] // about three days of records
	}
	return string(name) + "\x00" + string(key)
}

func hashOf(key, value []byte) uint64 {
	var h xxhash.Digest
	h.ResetWithSeed(uint64(len(key)))
	h.Write(key)
	h.Write(value)
	return h.Sum64()
}

// A writer is a transaction that keeps the checksums up to date. All records are written through it.
type writer struct {
	*bbolt.Tx
	changes map[string]uint64 // to add to the sums, by section
}

// put stores a record, or deletes it if value is nil.
func (w *writer) put(name, key, value []byte) error {
	b, section := w.Bucket(name), sectionOf(name, key)
	if old := b.Get(key); old != nil {
		w.changes[section] -= hashOf(key, old)
	}
	if value == nil {
		return b.Delete(key)
	}
	w.changes[section] += hashOf(key, value)
	return b.Put(key, value)
}

// update runs write in a transaction.
func (s *Store) update(write func(*writer) error) error {
	return s.disk.DoLong(writeLimit, func() error { return s.commit(write) }, nil)
}

// commit is update for a caller that is guarded against a hung disk itself.
func (s *Store) commit(write func(*writer) error) error {
	return s.db.Update(func(tx *bbolt.Tx) error {
		w := &writer{tx, map[string]uint64{}}
		if !isSealed(tx, tx.ID()-1) {
			if tx.Bucket(checksumsBucket) != nil {
				if err := tx.DeleteBucket(checksumsBucket); err != nil {
					return err
				}
			}
			w.changes = computeSums(tx)
		}
		sums, err := tx.CreateBucketIfNotExists(checksumsBucket)
		if err != nil {
			return err
		}
		if err := write(w); err != nil {
			return err
		}
		for section, sum := range w.changes {
			if sum += decodeSum(sums.Get([]byte(section))); sum == 0 {
				err = sums.Delete([]byte(section))
			} else {
				err = sums.Put([]byte(section), binary.BigEndian.AppendUint64(nil, sum))
			}
			if err != nil {
				return err
			}
		}
		id := uint64(tx.ID())
		return sums.Put(sealKey, binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, id), ^id))
	})
}

func decodeSum(value []byte) uint64 {
	if len(value) != 8 {
		return 0
	}
	return binary.BigEndian.Uint64(value)
}

// isSealed reports whether the checksums were written by the transaction with the given ID.
func isSealed(tx *bbolt.Tx, id int) bool {
	b := tx.Bucket(checksumsBucket)
	if b == nil {
		return false
	}
	seal := b.Get(sealKey)
	if len(seal) != 16 || decodeSum(seal[:8]) != ^decodeSum(seal[8:]) {
		return true // damage to the seal must not hide other damage
	}
	return decodeSum(seal[:8]) == uint64(id)
}

// eachRecord calls fn for every record outside the checksums bucket.
func eachRecord(tx *bbolt.Tx, fn func(name []byte, b *bbolt.Bucket, key, value []byte) error) error {
	return tx.ForEach(func(name []byte, b *bbolt.Bucket) error {
		if bytes.Equal(name, checksumsBucket) {
			return nil
		}
		return b.ForEach(func(k, v []byte) error { return fn(name, b, k, v) })
	})
}

func computeSums(tx *bbolt.Tx) map[string]uint64 {
	sums := map[string]uint64{}
	_ = eachRecord(tx, func(name []byte, b *bbolt.Bucket, k, v []byte) error { // the function returns no error
		if b.Get(k) == nil { // a damaged branch page hides the record from lookups
			v = nil
		}
		sums[sectionOf(name, k)] += hashOf(k, v)
		return nil
	})
	return sums
}

// damagedSections reads all records, and returns the sections whose checksums are wrong, in order.
func (s *Store) damagedSections() (damaged []string, err error) {
	err = s.db.View(func(tx *bbolt.Tx) error {
		sums := computeSums(tx)
		if !isSealed(tx, tx.ID()) {
			return nil
		}
		err := tx.Bucket(checksumsBucket).ForEach(func(section, sum []byte) error {
			if !bytes.Equal(section, sealKey) {
				sums[string(section)] -= decodeSum(sum)
			}
			return nil
		})
		maps.DeleteFunc(sums, func(_ string, difference uint64) bool { return difference == 0 })
		damaged = slices.Sorted(maps.Keys(sums))
		return err
	})
	return damaged, err
}

// describeSections returns a message that names the contents of damaged sections.
func describeSections(sections []string) string {
	var contents []string
	for _, section := range sections {
		switch name, key, _ := strings.Cut(section, "\x00"); name {
		case string(entriesBucket):
			contents = append(contents, "some overrides or API keys")
		case string(revisionsBucket):
			contents = append(contents, "a policy revision")
		case string(nodeBucket):
			contents = append(contents, fmt.Sprintf("the record %.40q", key))
		default:
			contents = append(contents, fmt.Sprintf("records of %.40q", name))
		}
	}
	contents = slices.Compact(contents)
	return "wrong checksum in " + strings.Join(contents[:min(len(contents), 8)], ", ")
}

// salvage copies the records of a damaged database, except those in the given sections.
func (s *Store) salvage(from string, damaged []string) error {
	db, err := bbolt.Open(from, fileMode, &bbolt.Options{Timeout: lockTimeout, ReadOnly: true})
	if err != nil {
		return err
	}
	defer db.Close()
	return db.View(func(tx *bbolt.Tx) error {
		return s.update(func(w *writer) error {
			return eachRecord(tx, func(name []byte, source *bbolt.Bucket, k, v []byte) error {
				if _, lost := slices.BinarySearch(damaged, sectionOf(name, k)); lost {
					return nil
				}
				b, err := w.CreateBucketIfNotExists(name)
				if err == nil {
					err = b.SetSequence(source.Sequence())
				}
				if err != nil {
					return err
				}
				return w.put(name, k, v)
			})
		})
	})
}
