package policy

import (
	"fmt"
	"math/big"
	"testing"

	"pgregory.net/rapid"

	"github.com/drossel-dev/drossel/bucket"
)

func TestParseMoney(t *testing.T) {
	for text, want := range map[string]int64{
		"0": 0, "3": 3e9, "0.2": 2e8, "12.50": 125e8, "0.000000001": 1, "2k": 2e12, "1.5k": 15e11, "1M": 1e15, "2_000": 2e12, "9007199": 9007199e9, "1.125": 1125e6,
		"9007199.254740992": bucket.MaxTokens, "0.100000000000": 1e8,
	} {
		if got, bad := parseMoney(text); bad != nil || got != want {
			t.Errorf("%s: %d, %v, want %d", text, got, bad, want)
		}
	}
	for text, want := range map[string]string{
		"9007200": "1 want at most 9007199, because limits count in billionths", "9007199.254740993": "1 want at most 9007199, because limits count in billionths",
		"10M": "1 want at most 9007199, because limits count in billionths", "99999999999999999999": "1 want at most 9007199, because limits count in billionths",
		"0.0000000001": "3 want at most 9 decimal places, because the smallest amount is a billionth",
		"":             "1 want an amount, such as 2000, 2k or 0.25", "$3": "1 want an amount, such as 2000, 2k or 0.25", "3 EUR": "2 want an amount, such as 2000, 2k or 0.25",
		"3.": "3 want an amount, such as 2000, 2k or 0.25", ".5": "1 want an amount, such as 2000, 2k or 0.25", "1.2.3": "4 want an amount, such as 2000, 2k or 0.25",
		"1e3": "2 want an amount, such as 2000, 2k or 0.25", "-1": "1 want an amount of at least 0", "1_0.5_0": "6 want an amount, such as 2000, 2k or 0.25",
		"12,500": "3 this could mean 12500 or 12.5: write the one you mean", "1'500": "2 want a whole number without separators: write 1500",
		"007": "1 want a number without leading zeros", "NaN": "1 want an amount, such as 2000, 2k or 0.25",
	} {
		if got, bad := parseMoney(text); bad == nil || fmt.Sprint(bad.at, " ", bad.want) != want {
			t.Errorf("%s: %d, %+v, want %s", text, got, bad, want)
		}
	}
	for text, want := range map[string]string{
		"1.500": "this could mean 1500 or 1.5: write the one you mean", "1.125": "this could mean 1125 or 1.1250: write the one you mean",
	} {
		if _, bad := parseBudget(text); bad == nil || bad.want != want {
			t.Errorf("%s: %+v, want %s", text, bad, want)
		}
	}
	if n, bad := parseBudget("1.1250"); bad != nil || n != 1125e6 {
		t.Errorf("1.1250: %d, %+v", n, bad)
	}
}

// TestFormatMoney: what is written is read as the same.
func TestFormatMoney(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.OneOf(rapid.Int64Range(0, bucket.MaxTokens), rapid.Map(rapid.Int64Range(0, 9_000_000), func(n int64) int64 { return n * 1e6 })).Draw(t, "n")
		text := formatMoney(n)
		if got, bad := parseBudget(text); bad != nil || got != n {
			t.Fatalf("%d is %s, and that %d, %+v", n, text, got, bad)
		}
		exact, ok := new(big.Rat).SetString(text)
		if ok && exact.Mul(exact, big.NewRat(PriceScale, 1)).Cmp(new(big.Rat).SetInt64(n)) != 0 {
			t.Fatalf("%d is %s", n, text)
		}
	})
}
