package credits

import "testing"

func TestMergeAddsTopUpsOnce(t *testing.T) {
	var a, b Account
	a.Add(1, "pay_1", 10)
	b.Add(1, "pay_2", 5)
	merged := Merge(a.Join("tier: pro", Long), b.Stored(), true)
	if override, _ := Cut(merged); override != "tier: pro" || Sum(merged, 1) != 15 || Merge(merged, b.Stored(), false) != merged {
		t.Errorf("got %q, with a sum of %d", merged, Sum(merged, 1))
	}
}
