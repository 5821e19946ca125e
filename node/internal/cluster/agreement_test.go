package cluster

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestAgreement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a Agreement
		var tokens uint64
		a.Include(func() uint64 { return tokens })
		a.Include(func() uint64 { return 7 })
		want := func(agrees bool, when string) {
			t.Helper()
			if a.Agrees("b") != agrees {
				t.Errorf("%s: the peer agrees: %v", when, !agrees)
			}
		}
		want(false, "before its first frame")
		a.Record("b", a.Digest())
		want(true, "with the same digest")

		tokens++
		time.Sleep(digestLife)
		want(false, "after a change here")
		a.Record("b", a.Digest())
		want(true, "after the same change there")

		time.Sleep(announcementLife)
		want(false, "after a silence")
		a.Record("b", a.Digest())
		a.Forget("b")
		want(false, "after its connection has ended")
	})
}
