package model

import (
	"errors"
	"flag"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
)

var (
	explore  = flag.Int("model.explore", 0, "run this many sequences for each target, from DROSSEL_TEST_SEED")
	seedFlag = flag.Int("model.seed", 0, "the seed of the first sequence")
	force    = flag.String("model.features", "", "features that every sequence has")
	failures = flag.Int("model.failures", 1, "stop after this many failing sequences for each target")
)

// TestRandomSequences compares the product with the model.
func TestRandomSequences(t *testing.T) {
	var forced []feature
	for name := range strings.FieldsFuncSeq(*force, func(r rune) bool { return r == ',' }) {
		if !slices.Contains(allFeatures, feature(name)) {
			t.Fatalf("unknown feature %q: use one of %v", name, allFeatures)
		}
		forced = append(forced, feature(name))
	}
	for _, run := range []struct {
		name     string
		target   target
		features []feature
		count    int
	}{
		{"single", onSingle, nil, 400},
		{"node", onNode, nil, 250},
		{"cluster", onCluster, nil, 60},
		{"leases", onCluster, []feature{leases, buckets, largeLimits}, 12},
		{"allowances", onCluster, []feature{allowances, largeLimits}, 20},
		{"standing", onCluster, []feature{standing}, 10},
		{"guests", onCluster, []feature{atGuests}, 30},
		{"guests with leases", onCluster, []feature{atGuests, leases, buckets, largeLimits}, 6},
		{"failures", onSingle, []feature{attempts, invalidKeys}, 60},
		{"memory", onMemory, nil, 120},
		{"redis", onRedis, nil, 60},
	} {
		t.Run(run.name, func(t *testing.T) {
			forced := slices.Concat(forced, run.features)
			if !(featureSet{}).with(forced...).isComparable(run.target) {
				t.Skip("the target does not support these features")
			}
			first, count := *seedFlag, machine.Seeds(run.count/10, run.count/2, run.count)
			count = machine.Trim(count/6, count)
			if *explore > 0 {
				if count = *explore; first == 0 {
					first = machine.Rand(t, 0).IntN(1 << 30)
				}
				t.Logf("exploring with -model.seed=%d", first)
			}
			if count == 0 {
				t.Skip("only in a full run")
			}
			leased, atFirstSight := compareSequences(t, run.target, forced, first, count)
			if run.name == "standing" && count >= run.count/2 && atFirstSight == 0 && !t.Failed() {
				t.Error("no check was decided by a standing allowance")
			}
			if (run.name == "leases" || run.name == "allowances") && count == run.count && leased == 0 && !t.Failed() {
				t.Error("no check was decided by a lease")
			}
		})
	}
}

// atGuests sets sequence.Guests. It is never drawn, only forced.
const atGuests feature = "guests"

// compareSequences runs the sequences of consecutive seeds, and returns how many answers came from
// a lease, and how many of those were the first of their key.
func compareSequences(t *testing.T, target target, forced []feature, first, count int) (leased, atFirstSight int) {
	h, generator := &harness{t: t}, sequences(target, forced)
	var compared, failed, withChoices int
	for seed := first; seed < first+count && failed < *failures; seed++ {
		g := generator.Example(seed)
		if slices.Contains(forced, atGuests) {
			g.sequence.Guests = true
			g.sequence.Unfinalized = false
		}
		o := h.run(g.sequence)
		compared, leased = compared+o.compared, leased+o.leased
		atFirstSight += o.atFirstSight
		if len(o.choices) > 0 {
			withChoices++
		}
		if o.err == nil {
			continue
		}
		failed++
		seq, err := g.sequence, o.err
		if !errors.Is(err, errInvalidSequence) {
			seq, err = h.shrink(seq, o)
		}
		t.Errorf("-model.seed=%d, features %v\nbefore shrinking: %v\nafter shrinking: %v\n%s",
			seed, sortedKeys(g.features), o.err, err, asTest(seq))
	}
	t.Logf("compared %d answers, %d of them decided by a lease; in %d sequences the rules allowed two outcomes",
		compared, leased, withChoices)
	if compared == 0 && failed == 0 {
		t.Error("no answer was compared")
	}
	return leased, atFirstSight
}

// modelOnly charges the model but not the product, as a defect would.
type modelOnly struct{ User string }

func (s modelOnly) run(r *runner) { r.model.Check(r.request(call{User: s.User, Tokens: 1})) }

func TestFailureIsShrunkAndPrinted(t *testing.T) {
	seq := sequence{Target: onSingle, Leased: true, Config: userPolicy(tokenQuota("a", 100)), Steps: []step{
		check{User: "bob", Tokens: 3}, pass{time.Second}, modelOnly{"ann"}, setLimit{Limit: tokenQuota("a", 50)},
		check{User: "ann", Tokens: 5}, check{User: "eve", Tokens: 1},
	}}
	h := &harness{t: t}
	failure := h.run(seq)
	if failure.err == nil {
		t.Fatal("the difference was not noticed")
	}
	seq, _ = h.shrink(seq, failure)
	const want = `func TestSequence(t *testing.T) {
	replay(t, sequence{
		Target: onSingle,
		Config: Config{
			Policies: []Policy{{Name: "user", Key: "user", Limits: []Limit{{Name: "a", Unit: "tokens", Quota: "100/month"}}}},
		},
		Steps: []step{
			modelOnly{User: "ann"},
		},
	})
}
`
	if got := asTest(seq); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

// TestMonthEnds is a sequence in the form that a failure prints, on every target.
func TestMonthEnds(t *testing.T) {
	for _, target := range []target{onSingle, onNode, onCluster, onMemory, onRedis} {
		t.Run(string(target), func(t *testing.T) {
			replay(t, sequence{Target: target, Config: userPolicy(tokenQuota("a", 100)), Steps: []step{
				check{User: "ann", Tokens: 80}, check{User: "ann", Tokens: 80},
				pass{31 * time.Second}, check{User: "ann", Tokens: 80},
			}})
		})
	}
}

// uncertain lowers the least usage of all buckets to zero, as a late refund may.
type uncertain struct{}

func (uncertain) run(r *runner) {
	for _, counters := range r.model.usage {
		counters[0].least = rat(0)
	}
}

func TestSequenceContinuesAfterTwoOutcomes(t *testing.T) {
	h, config := &harness{t: t}, userPolicy(tokenRate("a", "10/d"))
	denied := []step{tokens(10), uncertain{}, tokens(5)}
	if o := h.run(on(onSingle, config, denied...)); o.err != nil || len(o.choices) == 0 || o.choices[0] {
		t.Errorf("got %+v, want agreement with the higher usage", o)
	}
	if o := h.run(on(onSingle, config, append(denied, modelOnly{"bob"})...)); o.err == nil {
		t.Error("a later difference was not noticed")
	}
}
