package totals

import (
	"maps"
	"testing"
)

func TestMergeModels(t *testing.T) {
	sums := make(Sums)
	for g, amount := range map[Group]string{
		{Subject: "acme", Model: "Big"}:        "1.5",
		{Subject: "acme", Model: "BIG"}:        "2",
		{Subject: "Acme", Model: "BIG"}:        "4",
		{Subject: "acme", Model: "Qwen/Qwen3"}: "8",
		{Subject: "acme"}:                      "16",
	} {
		if err := sums.Of(g).Add("tokens", amount); err != nil {
			t.Fatal(err)
		}
	}
	got := make(map[Group]string)
	for g, amounts := range sums.MergeModels() {
		got[g] = amounts.Decimals()["tokens"]
	}
	want := map[Group]string{
		{Subject: "acme", Model: "big"}:        "3.5",
		{Subject: "Acme", Model: "big"}:        "4",
		{Subject: "acme", Model: "Qwen/Qwen3"}: "8",
		{Subject: "acme"}:                      "16",
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
