package rules

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/drossel-dev/drossel/bucket"
)

// TestKeyCache finds and learns hot and cold keys at once, from several goroutines: what is known of a key is always what was learned of it.
func TestKeyCache(t *testing.T) {
	c := NewKeyCache()
	var callers sync.WaitGroup
	for range 4 {
		callers.Go(func() {
			for i := range uint64(20_000) {
				key, id := fmt.Sprint("hot", i%300), i%300
				if i%3 == 0 {
					key, id = fmt.Sprint("cold", i), i
				}
				if k := c.Find(key); k != nil && (k.ID != bucket.ID{Hi: id} || k.Partition != int(id%7)) {
					t.Errorf("key %s: %+v", key, k)
					return
				}
				c.Learn(key, bucket.ID{Hi: id}, int(id%7))
			}
		})
	}
	callers.Wait()
	kept := 0
	for i := range 300 {
		if c.Find(fmt.Sprint("hot", i)) != nil {
			kept++
		}
	}
	if kept == 0 {
		t.Error("no hot key is remembered")
	}
}

func TestKeyCacheForgetsLongKeys(t *testing.T) {
	c := NewKeyCache()
	for _, key := range []string{"", strings.Repeat("x", maxKeyBytes+1)} {
		c.Learn(key, bucket.ID{}, 0)
		if c.Find(key) != nil {
			t.Errorf("a key of %d bytes is remembered", len(key))
		}
	}
	c.Learn("ann", bucket.ID{}, 7)
	if k := c.Find("ann"); k == nil || k.Partition != 7 {
		t.Errorf("ann: %+v", k)
	}
}
