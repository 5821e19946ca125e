package shardmap

import (
	"sync"
	"testing"
	"unsafe"

	"github.com/drossel-dev/drossel/bucket"
)

func TestMap(t *testing.T) {
	var m Map[int]
	if size := unsafe.Sizeof(m.shards[0]); size != 64 {
		t.Errorf("a shard has %d bytes, want a cache line of 64", size)
	}
	const keys = 3 * Shards
	var writers sync.WaitGroup
	for range 4 { // each adds 1 to every entry
		writers.Go(func() {
			for i := range uint64(keys) {
				id := bucket.ID{Hi: i, Lo: 7}
				s := m.Shard(id)
				s.Lock()
				s.Put(id, s.ByID[id]+1)
				s.Unlock()
			}
		})
	}
	writers.Wait()
	seen := 0
	for i, s := range m.All() {
		if len(s.ByID) != keys/Shards {
			t.Errorf("shard %d has %d entries, want %d", i, len(s.ByID), keys/Shards)
		}
		for id, n := range s.ByID {
			if n != 4 || m.Shard(id) != s {
				t.Errorf("%v in shard %d: %d, want 4", id, i, n)
			}
			seen++
		}
	}
	if seen != keys {
		t.Errorf("%d entries, want %d", seen, keys)
	}
	for range m.All() {
		break // a loop may end early
	}
}

func TestNoAllocation(t *testing.T) {
	var m Map[*int]
	id, v := bucket.ID{Hi: 1, Lo: 2}, new(int)
	m.Shard(id).Put(id, v)
	if n := testing.AllocsPerRun(100, func() {
		s := m.Shard(id)
		s.Lock()
		defer s.Unlock()
		if s.ByID[id] != v {
			t.Error("the entry is gone")
		}
		s.Put(id, v)
	}); n != 0 {
		t.Errorf("%v allocations, want none", n)
	}
}
