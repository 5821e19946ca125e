package ownership

import (
	"cmp"
	"flag"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
)

var (
	runsFlag     = flag.Int("ownership.runs", 0, "simulated runs of each scenario; 0 is a few")
	seedFlag     = flag.Uint64("ownership.seed", 1, "the first seed")
	scenarioFlag = flag.String("ownership.scenario", "", "run scenarios whose name contains this only")
	firstFlag    = flag.Bool("ownership.first", false, "end a scenario at the first run that is wrong")
	traceFlag    = flag.Bool("ownership.trace", false, "run the first seed only, and print what happened")
	forgetFlag   = flag.Duration("ownership.forget", 3*time.Second, "after which silence members are forgotten")
	healFlag     = flag.Bool("ownership.heal", false, "have members go on without a majority in every scenario")
	ruleFlag     = flag.String("ownership.unreachable", "", "local or deny; by default both in turn")
)

// someRuns is how many runs there are unless a flag says otherwise.
func someRuns(t *testing.T) int {
	t.Helper()
	return cmp.Or(*runsFlag, machine.Seeds(1, 1, 2))
}

func flagged(seed uint64) worldConfig {
	cfg := setting(seed, *forgetFlag)
	if *ruleFlag != "" {
		cfg.unreachable = *ruleFlag
	}
	return cfg
}

// TestScenarios runs every scenario from several seeds. One that is wrong is seen in full by
//
//	go test -run TestScenarios -v -ownership.scenario "owner alone" -ownership.seed 17 -ownership.trace
func TestScenarios(t *testing.T) {
	played := scenarios
	if machine.Brief() && *scenarioFlag == "" {
		played = []scenario{
			plannedScenarios[0], lostScenarios[0], cutScenarios[0], changeScenarios[0], diskScenarios[0], healScenarios[0],
		}
	}
	for _, s := range played {
		if !strings.Contains(s.name, *scenarioFlag) {
			continue
		}
		t.Run(s.name, func(t *testing.T) {
			if *traceFlag {
				cfg := flagged(*seedFlag)
				cfg.tracing = true
				o := s.play(cfg)
				t.Logf("%s\n%s", strings.Join(o.trace, "\n"), o.wrong)
				summarize(t, []outcome{o})
				return
			}
			all := s.playAll(someRuns(t))
			for _, o := range all {
				if o.wrong != "" {
					t.Errorf("seed %d: %s", o.seed, o.wrong)
				}
			}
			summarize(t, all)
		})
	}
}

// playAll plays many seeds on two cores.
func (s scenario) playAll(runs int) []outcome {
	all := make([]outcome, runs)
	var next atomic.Int64
	var ended atomic.Bool
	var workers sync.WaitGroup
	for range 2 {
		workers.Go(func() {
			for i := next.Add(1) - 1; i < int64(runs) && !ended.Load(); i = next.Add(1) - 1 {
				all[i] = s.play(flagged(*seedFlag + uint64(i)))
				if *firstFlag && all[i].wrong != "" {
					ended.Store(true)
				}
			}
		})
	}
	workers.Wait()
	return all
}

func summarize(t *testing.T, all []outcome) {
	t.Helper()
	var gaps, settled []time.Duration
	var sum outcome
	hopeless := 0
	for _, o := range all {
		gaps = append(gaps, o.gaps...)
		if o.settled >= 0 {
			settled = append(settled, o.settled)
		}
		if o.hopeless {
			hopeless++
		}
		sum.most = max(sum.most, o.most)
		sum.takeovers, sum.blank, sum.checks = sum.takeovers+o.takeovers, sum.blank+o.blank, sum.checks+o.checks
		sum.heals, sum.overlap = sum.heals+o.heals, max(sum.overlap, o.overlap)
		sum.degraded, sum.steps = sum.degraded+o.degraded, sum.steps+o.steps
	}
	t.Logf("%d runs, %d steps, %d without a majority for good: too much at most %.0f; %d of %d checks by rule; without an owner "+
		"p50 %v p99 %v max %v; settled p50 %v p99 %v; %d takeovers, %d without a copy", len(all), sum.steps, hopeless, sum.most,
		sum.degraded, sum.checks, quantile(gaps, .5), quantile(gaps, .99), quantile(gaps, 1), quantile(settled, .5),
		quantile(settled, .99), sum.takeovers, sum.blank)
	if sum.heals > 0 {
		t.Logf("%d went on without a majority; two that heard each other decided for %v at most", sum.heals, sum.overlap)
	}
}

func quantile(ds []time.Duration, q float64) time.Duration {
	if len(ds) == 0 {
		return 0
	}
	slices.Sort(ds)
	return ds[int(q*float64(len(ds)-1))].Round(100 * time.Microsecond)
}

// TestSameSeedSameRun holds the machines to what their messages and clocks say: nothing else decides.
func TestSameSeedSameRun(t *testing.T) {
	machine.Sweep(t)
	oneIn := machine.Some(t, 8, 8, 1)
	for i, s := range scenarios {
		if i%oneIn != 0 {
			continue
		}
		cfg := setting(*seedFlag, 3*sec)
		cfg.tracing = true
		if a, b := s.play(cfg), s.play(cfg); a.steps != b.steps || !slices.Equal(a.trace, b.trace) {
			t.Errorf("%s: one run has %d steps, another of the same seed %d, or other ones", s.name, a.steps, b.steps)
		}
	}
}
