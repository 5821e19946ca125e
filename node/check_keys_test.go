package node

import (
	"fmt"
	"sync"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
)

// TestCachedKeysMatchTheirHashes checks hot and cold keys from several goroutines. The cached bucket ID of a key
// must equal its hash.
func TestCachedKeysMatchTheirHashes(t *testing.T) {
	machine.Sweep(t)
	n := start(t, Config{Policies: policies(t)})
	h := planOf(t, n, "api")
	handle, err := n.Handle("api")
	if err != nil {
		t.Fatal(err)
	}
	var callers sync.WaitGroup
	for range 4 {
		callers.Go(func() {
			for i := range 20_000 {
				key := fmt.Sprint("hot", i%300)
				if i%3 == 0 {
					key = fmt.Sprint("cold", i)
				}
				remembered := locate(t, n, h, &policy.Request{Key: key})
				hashed := locate(t, n, h, &policy.Request{Parts: []string{key}})
				if remembered.ID != hashed.ID || remembered.Partition != hashed.Partition {
					t.Errorf("key %s: %+v remembered, %+v hashed", key, remembered, hashed)
					return
				}
				if _, err := handle.Check(ctx, policy.Request{Key: key}); err != nil {
					t.Error(err)
				}
			}
		})
	}
	callers.Wait()
}
