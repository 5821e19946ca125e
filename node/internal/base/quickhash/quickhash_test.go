package quickhash

import (
	"fmt"
	"testing"
)

// Keys often differ only in a number, which may be anywhere. A random hash fills 63 % of as many slots as there are keys.
func TestKeysSpread(t *testing.T) {
	for _, form := range []string{"%d", "u%04d", "%d-user", "user-%011d", "customer-%d@example.com", "organizations/%06d/projects/default/keys/live"} {
		for _, slots := range []uint64{256, 1 << 14} {
			used := make(map[uint64]bool)
			for i := range slots {
				used[Of(fmt.Sprintf(form, i))%slots] = true
			}
			if share := float64(len(used)) / float64(slots); share < 0.55 {
				t.Errorf("keys like %q fill %.2f of %d slots, want at least 0.55", form, share, slots)
			}
		}
	}
}

func TestEveryByteCounts(t *testing.T) {
	for n := range 70 {
		text := make([]byte, n)
		before := Of(string(text))
		for i := range text {
			if text[i] = 1; Of(string(text)) == before {
				t.Errorf("byte %d of %d does not change the hash", i, n)
			}
			text[i] = 0
		}
	}
}
