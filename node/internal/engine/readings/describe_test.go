package readings

import "testing"

func TestDecimal(t *testing.T) {
	for _, c := range []struct {
		amount int64
		money  bool
		want   string
	}{
		{100, false, "100"},
		{-1, false, "0"},
		{-1, true, "0"},
		{1, true, "0.000000001"},
		{1_500_000_000, true, "1.5"},
		{100_000_000_000, true, "100"},
	} {
		if got := Decimal(c.amount, c.money); string(got) != c.want {
			t.Errorf("Decimal(%d, %v) = %s, want %s", c.amount, c.money, got, c.want)
		}
	}
}
