package arrears

import (
	"fmt"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

func TestLargeBacklogRecordsDurableUsage(t *testing.T) {
	for name, c := range map[string]struct {
		limit                 bucket.Limit
		withDisk, withoutDisk bool
	}{
		"fast rate": {bucket.Limit{Count: 1, Per: time.Minute, Burst: 1}, false, false},
		"slow rate": {bucket.Limit{Count: 1, Per: time.Hour, Burst: 1}, true, false},
		"declared":  {bucket.Limit{Count: 1, Per: time.Minute, Burst: 1, Durable: true}, true, true},
		"lifetime":  {bucket.Limit{Burst: 1}, true, true},
	} {
		limits := []bucket.Limit{c.limit}
		for rule, want := range map[Rule]bool{{HasDisk: true}: c.withDisk, {}: c.withoutDisk} {
			if !rule.Fits(MaxRates-1, limits) || rule.Fits(MaxRates, limits) != want || rule.Fits(Max, limits) {
				t.Errorf("%s under %+v: want it kept: %v", name, rule, want)
			}
		}
	}
}

func TestLeaversForgetTheOldest(t *testing.T) {
	var l Leavers
	for i := range 2*maxLeavers + 1 {
		l.Add(fmt.Sprint(i / 2))
	}
	if l.Has("0") || !l.Has("1") || !l.Has(fmt.Sprint(maxLeavers)) {
		t.Errorf("listed: %v", l.processes)
	}
}
