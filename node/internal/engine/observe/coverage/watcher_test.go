package coverage

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
	"github.com/drossel-dev/drossel/node/internal/table"
)

func watching(t *testing.T, policies string) *Watcher {
	t.Helper()
	parsed, err := policy.Parse("limits.yaml", []byte("version: 1\npolicies:\n"+policies))
	if err != nil {
		t.Fatal(err)
	}
	b := rules.Builder{Limits: table.NewLimits(1000), Counters: new(rules.Counters), Logger: slog.New(slog.DiscardHandler)}
	set, err := b.Build(parsed, 1)
	if err != nil {
		t.Fatal(err)
	}
	w := new(Watcher)
	w.SetRules(set)
	return w
}

const tiered = "  p: {key: [user], limits: {requests: 1/s}, tiers: {pro: {unlimited: true}}}"

func TestEvidenceExpires(t *testing.T) {
	w := watching(t, tiered)
	w.Check(&policy.Request{Policy: "p", Key: "ann"})
	for _, step := range []struct {
		ticks, misses, want int
	}{{0, 3, 0}, {metCountsFor, 2, 0}, {0, 1, 1}, {missesCountFor, 0, 0}} {
		for range step.ticks {
			w.Tick()
		}
		for range step.misses {
			w.Check(&policy.Request{Attributes: map[string]string{"usr": "ann"}})
		}
		if got := Suspects(map[string]Report{"n1": w.Report(nil)}); len(got) != step.want {
			t.Errorf("%+v: %v", step, got)
		}
	}
}

func TestEvidenceLastsUntilPoliciesChange(t *testing.T) {
	for policies, want := range map[string]int{tiered: 1, strings.Replace(tiered, "1/s", "2/s", 1): 0} {
		w := watching(t, tiered)
		for range minMisses {
			w.Check(&policy.Request{Attributes: map[string]string{"usr": "ann"}})
		}
		w.SetRules(watching(t, policies).set)
		if got := Suspects(map[string]Report{"n1": w.Report(nil)}); len(got) != want {
			t.Errorf("after %s: %v", policies, got)
		}
	}
}

func TestClientsCannotGrowMemory(t *testing.T) {
	w := watching(t, tiered)
	for i := range 500 {
		text := fmt.Sprint(i, strings.Repeat("x", 100))
		w.Check(&policy.Request{Attributes: map[string]string{"user": "ann", "tier": text, text: "a"}})
		w.Tick()
	}
	if r := w.Report(nil); len(r.Attributes) != maxAttributes || len(r.Missed) != maxTiers || len(r.Missed[0].Name) != maxNameBytes {
		t.Errorf("%d attributes, and %v", len(r.Attributes), r.Missed)
	}
}

func TestSamplesReachAllPolicies(t *testing.T) {
	var text strings.Builder
	for i := range 3 * conditionsPerSample {
		fmt.Fprintf(&text, "  p%d: {when: {org: present}, key: [org], limits: {requests: 1/s}}\n", i)
	}
	w := watching(t, text.String())
	for range 3 {
		w.Check(&policy.Request{Attributes: map[string]string{"user": "ann"}})
	}
	if got := len(w.Report(nil).Missed); got != 3*conditionsPerSample {
		t.Errorf("%d policies miss an attribute, want all", got)
	}
}

func TestSamplesDoNotAllocate(t *testing.T) {
	w := watching(t, tiered)
	attributes := map[string]string{"user": "ann", "tier": "gold"}
	if n := testing.AllocsPerRun(maxSamples-1, func() { w.Check(&policy.Request{Attributes: attributes}) }); n != 0 {
		t.Errorf("%v allocations, want none", n)
	}
}
