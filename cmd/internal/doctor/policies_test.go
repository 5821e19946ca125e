package doctor

import (
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/overview"
)

func TestAmbiguitiesAreNotesAndLossesWarnings(t *testing.T) {
	set, err := policy.Parse("f", []byte("{version: 1, policies: {api: {when: {custmer: x}, key: [customer], limits: {requests: 20/day}}}}"))
	if err != nil {
		t.Fatal(err)
	}
	members := []node.Examined{{Facts: &node.Facts{PolicyLosses: []string{"a loss"}, PolicyNotes: []string{"an effect"}}}}
	members[0].Status = new(node.Status)
	notes, warnings := 0, 0
	for _, f := range OfCluster(members, Policies{"f", set}, node.LatestClusterVersion).Findings {
		if (strings.Contains(f.Fact, "elsewhere in this file") || strings.Contains(f.Fact, "an effect")) && f.Level == Note {
			notes++
		}
		if strings.Contains(f.Fact, "a loss") && f.Level == Warning {
			warnings++
		}
	}
	if notes != 2 || warnings != 1 {
		t.Errorf("got %d notes and %d warnings, want two and one", notes, warnings)
	}
}

func TestChargesAsWrittenAreNotes(t *testing.T) {
	set, err := policy.Parse("f", []byte(`version: 1
api_keys: {}
prices: {tiny: {input_tokens: 1, output_tokens: 1}, default: {requests: 0}}
policies: {api: {key: [user], usage: {subject: tenant}, limits: {price: 5/month}}}`))
	if err != nil {
		t.Fatal(err)
	}
	var f findings
	f.checkReview(Policies{"f", set})
	f.checkCharges(&overview.Activity{Policies: []overview.PolicyActivity{{Policy: "api", Matched: 9, NoSubject: 9}}}, set)
	f.checkPrices([]overview.ModelActivity{
		{Model: "new", Entry: "default", Guessed: true, Price: "1"},
	}, set)
	if len(f.all) != 2 {
		t.Errorf("got %+v, want two findings", f.all)
	}
	for _, x := range f.all {
		if x.Level != Note {
			t.Errorf("got %+v, want a note", x)
		}
	}
}
