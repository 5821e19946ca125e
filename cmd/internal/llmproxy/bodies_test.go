package llmproxy

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestBodyBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBodyBudget(100)
		want := func(customer string, size int64, fits bool) {
			t.Helper()
			if b.acquire(t.Context(), customer, size) != fits {
				t.Errorf("%d bytes of %s: want %t", size, customer, fits)
			}
		}
		want("ann", 200, true)
		b.release("ann", 200)
		want("ann", 25, true)
		want("ann", 25, true)
		want("ann", 10, false)
		want("bob", 10, true)
		time.AfterFunc(time.Second, func() { b.release("ann", 25) })
		want("ann", 10, true)
	})
}
