package overview

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestHealth(t *testing.T) {
	now := time.Date(2026, 1, 1, 12, 0, 5, 0, time.UTC)
	lose := func(o *Overview) { o.Nodes[4].State, o.Nodes[4].Heard = Lost, now.Add(-40*time.Second) }
	rise := func(o *Overview, steps int) {
		copy(o.History.Denied[Steps-steps:], slices.Repeat([]float64{50}, steps))
	}
	for _, c := range []struct {
		change func(o *Overview)
		want   string
	}{
		{func(o *Overview) {}, "All 5 nodes are well. 2 nodes may fail."},
		{func(o *Overview) { o.Nodes = o.Nodes[:1] }, "Nobody has a copy"},
		{func(o *Overview) { o.Nodes[1].Error, o.Nodes[1].Older, o.Nodes[1].Digest = "older", true, "" }, "All 5 nodes are well."},
		{func(o *Overview) { o.Nodes[1].Digest = "other" }, "different policies"},
		{func(o *Overview) { o.Nodes[1].CutOff = true }, "n1 can't be reached by all."},
		{func(o *Overview) { o.Nodes[0].CutOff = true }, "This node is cut off. That is a cause."},
		{func(o *Overview) { o.History.DeniedByRule[Steps-6] = 0.1 }, "failure rules denied"},
		{lose, "n4 is lost. It is not the cause. Last heard 40s ago. Every key has an owner. 1 node may fail."},
		{func(o *Overview) { lose(o); rise(o, 6) }, "It is not the cause."},
		{func(o *Overview) { lose(o); rise(o, 4) }, "It may be a cause. Last heard 40s ago. Denials have risen"},
		{func(o *Overview) { lose(o); o.Unowned = 7 }, "It may be a cause. Last heard 40s ago. 7 partitions have no owner."},
		{func(o *Overview) { lose(o); o.History.DeniedByRule[Steps-5] = 1 }, "It may be a cause. Last heard 40s ago. Failure rules denied"},
		{func(o *Overview) { lose(o); o.History.DeniedByRule[Steps-9] = 1 }, "It is not the cause."},
	} {
		flat := func(rate float64) []float64 { return slices.Repeat([]float64{rate}, Steps) }
		o := &Overview{AskedAt: "n0", Time: now, History: History{flat(100), flat(1), flat(0), flat(0)}}
		for i := range 5 {
			o.Nodes = append(o.Nodes, Node{Name: fmt.Sprint("n", i), State: "active", Listed: true, Digest: "same"})
		}
		c.change(o)
		if o.Conclude(); !strings.Contains(o.Health.Headline+" "+o.Health.Detail, c.want) {
			t.Errorf("%+v, want %q", o.Health, c.want)
		}
	}
}

func TestCommand(t *testing.T) {
	for key, want := range map[string]string{
		"acme": "do acme", "a $(b); c": "do 'a $(b); c'", "--unlimited": "do -- --unlimited", "": "do ''", "a'b": "", `a\`: "", "a\nb": "", "\xff": "",
	} {
		if got := Command("do", key); got != want {
			t.Errorf("%q: %q, want %q", key, got, want)
		}
	}
}
