package ring

import (
	"fmt"
	"slices"
	"testing"
)

// A builder that alternates between very different lists reuses their circles, with the same results.
func TestAlternatingLists(t *testing.T) {
	var all []Member
	for i := range 12 {
		all = append(all, Member{ID: fmt.Sprint("n", i), State: Active})
	}
	b, _ := NewBuilder(Params{})
	place := func(list []Member) {
		t.Helper()
		fresh, _ := NewBuilder(Params{})
		want, _ := fresh.Place(list)
		if got, err := b.Place(list); err != nil || !slices.Equal(got.owners, want.owners) {
			t.Fatalf("%v: the owners differ from those of a new builder (%v)", list, err)
		}
	}
	place(all)
	circle := b.circle
	place(all[4:])
	place(all[:8])
	if place(all[1:]); b.circle != circle {
		t.Error("the circle of all members was built again")
	}
	for i := range all {
		if place(all[i : i+1]); len(b.spares) > maxSpares {
			t.Fatalf("%d circles are kept", len(b.spares))
		}
	}
}
