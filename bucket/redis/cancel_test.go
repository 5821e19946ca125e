package redis

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/redis/rueidis"
	"pgregory.net/rapid"

	"github.com/drossel-dev/drossel/bucket"
)

// TestCancel delivers takes and their cancellations in any order and repeatedly, to the script and to a Memory.
// Exactly the admitted takes that were never cancelled count.
func TestCancel(t *testing.T) {
	client, script, keys := server(t), rueidis.NewLuaScript(Script), 0
	rapid.Check(t, func(t *rapid.T) {
		keys++
		p := &pair{client: client, script: script, key: fmt.Sprint("k", keys), now: 1_800_000_000_000_000_000}
		algorithm := rapid.SampledFrom([]bucket.Algorithm{
			bucket.TokenBucket, bucket.FixedWindow, bucket.SlidingWindow, bucket.FirstHitWindow,
		}).Draw(t, "algorithm")
		limits := []bucket.Limit{{Algorithm: algorithm, Count: 20, Per: time.Hour, Burst: 20, Tag: 1}}
		counted := make(map[int64]int64) // by the numbers that are admitted or cancelled
		for range 12 {
			n := rapid.SampledFrom([]int64{1, 2, 3, 11, 12}).Draw(t, "number and cost")
			a := Ask{Do: Take, Limits: limits, Costs: []int64{n}, Op: Op{Asker: "n1", Number: uint64(n)}}
			switch _, known := counted[n]; {
			case rapid.Bool().Draw(t, "cancel"):
				a.Do = Cancel
				p.same(t, a)
				counted[n] = 0
			case known:
				args := a.appendArgs(nil, int64(p.now), int64(p.now)/1000)
				reply, _ := script.Exec(t.Context(), client, []string{p.key}, args).AsIntSlice()
				_, inScript := a.Read(reply)
				if _, inMemory := p.memory.Ask(p.now, &a); !errors.Is(inScript, ErrDone) || !errors.Is(inMemory, ErrDone) {
					t.Fatalf("a late take: %v and %v, want ErrDone", inScript, inMemory)
				}
			case p.same(t, a).Decision.Allowed:
				counted[n] = n
			}
		}
		want := int64(20)
		for _, cost := range counted {
			want -= cost
		}
		if got := p.same(t, Ask{Do: Look, Limits: limits, Costs: []int64{0}}).Decision.Remaining; got != want {
			t.Fatalf("%d are left, want %d", got, want)
		}
	})
}
