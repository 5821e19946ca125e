package credits

import (
	"fmt"
	"slices"
	"testing"
)

func TestAccountRemembersRecentIDs(t *testing.T) {
	const override = `{"tier":"pro"}`
	stored := override
	add := func(id int) bool {
		a := Load(stored)
		repeated, err := a.Add(7, fmt.Sprint(id), 10)
		if err != nil {
			t.Fatal(err)
		}
		stored = override + a.Stored()
		return repeated
	}
	for id := range maxReceipts + 1 {
		add(id)
	}
	if !add(1) || add(0) {
		t.Errorf("want exactly the last %d IDs to be remembered", maxReceipts)
	}
	if rest, _ := Cut(stored); rest != override || Load(stored).Sum(7) != 340 || Load(stored).Sum(8) != 0 {
		t.Errorf("got %q and %+v", rest, Load(stored))
	}
}

func FuzzLoad(f *testing.F) {
	f.Add("{}" + Account{[]item{{1, 2}}, []item{{3, -4}}}.Stored())
	f.Add("\x02\x00\x01\x02")
	f.Fuzz(func(t *testing.T, stored string) {
		a := Load(stored)
		if b := Load(a.Stored()); !slices.Equal(a.sums, b.sums) || !slices.Equal(a.receipts, b.receipts) {
			t.Errorf("%+v is read back as %+v", a, b)
		}
	})
}
