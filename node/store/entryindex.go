package store

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"iter"
	"slices"

	"go.etcd.io/bbolt"

	"github.com/drossel-dev/drossel/bucket"
)

// IDs are hashes. In a tree that is ordered by them, each entry of an import rewrites another page.
// So from cluster version 2 on, an entry's database key starts with the number of its write, which
// keeps the entries of one write on adjacent pages, and an index in memory finds them by ID. The
// number is little-endian, to spread the writes over the checksum sections.
const (
	groupedEntriesVersion = 2
	idBytes               = 16
	indexShardBits        = 12
)

// An entryKey is the database key of an entry.
type entryKey struct {
	id    bucket.ID
	write uint64 // 0 if the key is only the ID
}

func (k entryKey) bytes() []byte {
	id := k.id.Bytes()
	if k.write == 0 {
		return id[:]
	}
	return append(binary.LittleEndian.AppendUint64(nil, k.write), id[:]...)
}

// An entryIndex holds the keys of all stored entries, sorted by ID. Shards keep insertions cheap.
type entryIndex [1 << indexShardBits][]entryKey

func readEntryIndex(b *bbolt.Bucket) (*entryIndex, error) {
	x := new(entryIndex)
	return x, b.ForEach(func(k, _ []byte) error {
		switch len(k) {
		case idBytes:
			x.put(entryKey{id: idOf(k)})
		case sequenceBytes + idBytes:
			x.put(entryKey{idOf(k[sequenceBytes:]), binary.LittleEndian.Uint64(k)})
		default:
			return fmt.Errorf("the key %x of an override is malformed", k)
		}
		return nil
	})
}

func compareIDs(a, b bucket.ID) int { return cmp.Or(cmp.Compare(a.Hi, b.Hi), cmp.Compare(a.Lo, b.Lo)) }

func (x *entryIndex) search(id bucket.ID) (shard, at int, found bool) {
	shard = int(id.Hi >> (64 - indexShardBits))
	at, found = slices.BinarySearchFunc(x[shard], id, func(k entryKey, id bucket.ID) int { return compareIDs(k.id, id) })
	return shard, at, found
}

func (x *entryIndex) get(id bucket.ID) (k entryKey, found bool) {
	shard, at, found := x.search(id)
	if !found {
		return k, false
	}
	return x[shard][at], true
}

func (x *entryIndex) put(k entryKey) {
	if shard, at, found := x.search(k.id); found {
		x[shard][at] = k
	} else {
		x[shard] = slices.Insert(x[shard], at, k)
	}
}

func (x *entryIndex) remove(id bucket.ID) {
	if shard, at, found := x.search(id); found {
		x[shard] = slices.Delete(x[shard], at, at+1)
	}
}

// after yields the keys whose IDs are greater than id, in order.
func (x *entryIndex) after(id bucket.ID) iter.Seq[entryKey] {
	return func(yield func(entryKey) bool) {
		first, at, found := x.search(id)
		if found {
			at++
		}
		for _, keys := range x[first:] {
			for _, k := range keys[at:] {
				if !yield(k) {
					return
				}
			}
			at = 0
		}
	}
}
