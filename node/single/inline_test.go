package single_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/single"
)

func TestInlinePeriodsCountSeparately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, err := single.New(single.Config{})
		if err == nil {
			err = l.Start(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		check := func(rate string) policy.Decision {
			limit, _ := policy.ParseRate(rate)
			d, err := l.Check(t.Context(), policy.Request{Policy: "mail", Key: "ann", Limit: &limit})
			if err != nil {
				t.Fatal(err)
			}
			return d
		}
		for range 2 { // the second time after a reset
			for i := range 10 {
				for rate, want := range map[string]int{"10/s": 10, "2/min": 2, "3/h": 3, "4/d": 4, "5/30d": 5, "6/365d": 6} {
					if d := check(rate); d.Allowed != (i < want) {
						t.Fatalf("check %d of %s: %+v", i+1, rate, d)
					}
				}
				time.Sleep(time.Second)
			}
			if d := check("10/h"); d.Remaining != 6 {
				t.Errorf("a raised count leaves %d, want 6: it keeps the usage", d.Remaining)
			}
			if _, err := l.Reset(t.Context(), policy.ResetRequest{Policy: "mail", Key: "ann", Inline: true}); err != nil {
				t.Fatal(err)
			}
		}
	})
}
