package cell

import (
	"testing"
	"time"
)

func TestMerge(t *testing.T) {
	c := func(value int64, hours time.Duration) Cell { return Cell{true, value, hours * time.Hour} }
	for name, x := range map[string]struct{ here, before, after, want Pair }{
		"both have counted":       {Pair{c(12, 5)}, Pair{c(10, 5)}, Pair{c(15, 5)}, Pair{c(17, 5)}},
		"from nothing":            {Pair{c(2, 9)}, Pair{}, Pair{c(15, 5)}, Pair{c(17, 9)}},
		"unknown here":            {Pair{}, Pair{}, Pair{c(15, 5)}, Pair{c(15, 5)}},
		"decremented there":       {Pair{c(12, 5)}, Pair{c(10, 5)}, Pair{c(7, 5)}, Pair{c(9, 5)}},
		"not below zero":          {Pair{c(1, 5)}, Pair{c(10, 5)}, Pair{c(7, 5)}, Pair{c(0, 5)}},
		"deleted there":           {Pair{c(10, 5)}, Pair{c(10, 5)}, Pair{}, Pair{}},
		"deleted there, hit here": {Pair{c(12, 5)}, Pair{c(10, 5)}, Pair{}, Pair{c(2, 5)}},
		"that window has ended":   {Pair{c(2, 9)}, Pair{c(10, -1)}, Pair{c(15, -1)}, Pair{c(2, 9)}},
		"blocked there":           {Pair{c(12, 5)}, Pair{c(10, 5)}, Pair{c(21, 5), c(1, 5)}, Pair{c(23, 5), c(1, 5)}},
		"next window there":       {Pair{c(12, 1)}, Pair{c(10, 1)}, Pair{c(3, 3), c(15, 1)}, Pair{c(3, 3), c(17, 1)}},
		"next window here":        {Pair{c(2, 3), c(12, 1)}, Pair{c(10, 1)}, Pair{c(15, 1)}, Pair{c(2, 3), c(17, 1)}},
		"next window at both":     {Pair{c(2, 3), c(12, 1)}, Pair{c(10, 1)}, Pair{c(3, 3), c(15, 1)}, Pair{c(5, 3), c(17, 1)}},
	} {
		if x.here.Merge(x.before, x.after); x.here != x.want {
			t.Errorf("%s: got %v, want %v", name, x.here, x.want)
		}
	}
}
