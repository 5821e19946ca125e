package history

import (
	"maps"
	"testing"

	"github.com/drossel-dev/drossel/node/internal/history/totals"
)

func TestMergeModels(t *testing.T) {
	sums := make(totals.Sums)
	for g, amount := range map[totals.Group]string{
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
	got := make(map[totals.Group]string)
	for g, amounts := range mergeModels(sums) {
		got[g] = amounts.Decimals()["tokens"]
	}
	want := map[totals.Group]string{
		{Subject: "acme", Model: "big"}:        "3.5",
		{Subject: "Acme", Model: "big"}:        "4",
		{Subject: "acme", Model: "Qwen/Qwen3"}: "8",
		{Subject: "acme"}:                      "16",
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
