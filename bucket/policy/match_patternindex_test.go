package policy

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// checkIndex checks that an index finds each matching pattern exactly once, and no other.
func checkIndex(t rapid.TB, patterns []string, text string) {
	var index patternIndex
	var set patternSet
	var got, want []int32
	for i, p := range patterns {
		index.add(p, int32(i))
		set.add(p)
		if matches(p, text) {
			want = append(want, int32(i))
		}
	}
	index.search(text, func(ids []int32) { got = append(got, ids...) })
	slices.Sort(got)
	if !slices.Equal(got, want) || set.match(text) != (want != nil) {
		t.Fatalf("%q in %q: found %v, in the set %v; want %v", text, patterns, got, set.match(text), want)
	}
}

func TestPatternIndex(t *testing.T) {
	pattern, text := rapid.StringMatching(`[aäö*]{0,7}`), rapid.StringMatching(`[aäö]{0,10}`)
	rapid.Check(t, func(t *rapid.T) {
		patterns := rapid.SliceOfN(pattern, 0, 40).Draw(t, "patterns")
		for range 20 {
			checkIndex(t, patterns, text.Draw(t, "text"))
		}
	})
}

func FuzzPatternIndex(f *testing.F) {
	f.Add("/v1/*/items /v1/*/items/* *.json /v1/** * /v1/a", "/v1/a/items/items/7.json")
	f.Add("*aa*aa *aa*a a*a", "aaa")
	f.Add(strings.Repeat("*a", 30)+"*b", strings.Repeat("a", 4000)) // backtracking would never end
	f.Fuzz(func(t *testing.T, patterns, text string) { checkIndex(t, strings.Split(patterns, " "), text) })
}
