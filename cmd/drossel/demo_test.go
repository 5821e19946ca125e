package main

import (
	"errors"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/cmd/internal/demo"
)

func TestDemoStory(t *testing.T) {
	r := &demo.Report{Seconds: 6, Nodes: 3, Killed: "n2", Lost: 70, OwnerlessSecs: 0.45, Sums: demo.Sums{
		Checks: 900_000, Admitted: 86_000, Bound: 88_000, AllowanceCrash: 600, AllowanceRule: 400, AllowanceUsed: 12,
	}}
	var story, table strings.Builder
	if err := errors.Join(printSummary(&story, r), printDemoTable(&table, r)); err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(story.String(), "\n"); n > 11 {
		t.Errorf("the story has %d lines", n)
	}
	for _, want := range []string{
		"900,000 requests", "killed node n2", "after 450 ms", "86,000 requests; the limits allow 87,000",
		"12 requests briefly exceeded a limit; a crash may cause up to 1000", "Over-admitted:  0",
	} {
		if !strings.Contains(story.String(), want) {
			t.Errorf("the story lacks %q:\n%s", want, &story)
		}
	}
	if !strings.Contains(table.String(), "by deny lease") {
		t.Errorf("the table is\n%s", &table)
	}
}
