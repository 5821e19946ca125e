package policysync

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/internal/settings/edits"
	"github.com/drossel-dev/drossel/node/review"
)

const (
	originalLimits = "{quota: 5/month}"
	mistakenLimits = "{rate: 1/s}, {quota: 5/month}"
	repairedLimits = "{name: burst, rate: 1/s}, {name: api, quota: 9/month}"
)

type editDisk struct {
	Store
	text, journal string
}

func (d *editDisk) PolicyEdits() (string, error) { return d.journal, nil }

func (d *editDisk) KeepPolicyEdits(journal string) error {
	d.journal = journal
	return nil
}

func (d *editDisk) LastGoodPolicies() (string, policy.Source, error) {
	return d.text, policy.Source{}, nil
}

func (d *editDisk) KeepLastGoodPolicies(text string, _ policy.Source) error {
	d.text = text
	return nil
}

func fileWith(t *testing.T, name, limits string) Policies {
	set, err := policy.Parse("f", []byte("{version: 1, policies: {"+name+": {key: [user], limits: ["+limits+"]}}}"))
	if err != nil {
		t.Fatal(err)
	}
	return Policies{set, policy.Source{Kind: policy.SourceFile, Name: "f", Revision: 1}}
}

// boot starts or restarts a node, without its background jobs.
func (c *network) boot(t *testing.T, name string, disk Store, own Policies) *Syncer {
	s := New(Config{
		Name: name, Logger: c.logger, Peers: peersOf{c, name}, Mux: new(cluster.Mux), Store: disk,
		HighestVersion: c.highestVersion,
		Check:          func(*policy.Set) error { return nil }, Use: func(*policy.Set, uint64) error { return nil },
	})
	if err := errors.Join(s.SetOwn(own), s.Load()); err != nil {
		t.Fatal(err)
	}
	c.nodes[name] = s
	s.Learn(t.Context())
	return s
}

// lossesOf does the work of the background job, and returns the warnings.
func lossesOf(t *testing.T, s *Syncer) []string {
	s.judgeEdits(t.Context())
	losses, _ := s.Findings(t.Context())
	return losses
}

func TestFindingsOfEdits(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := newNetwork()
			disk := &editDisk{Store: peersOf{c, "a"}}
			s := c.boot(t, "a", disk, fileWith(t, "api", originalLimits))
			edit := func(limits string, findings int) {
				t.Helper()
				own := fileWith(t, "api", limits)
				if restarts {
					s = c.boot(t, "a", disk, own)
				} else if err := s.SetOwn(own); err != nil {
					t.Fatal(err)
				}
				if got := lossesOf(t, s); len(got) != findings || s.State().Set != own.Set {
					t.Errorf("restarts %v, %s: got %q, want %d findings", restarts, limits, got, findings)
				}
			}
			edit(mistakenLimits, 1)
			edit(mistakenLimits, 1)
			if n := strings.Count(c.log.String(), "write name: api on the quota of line 1"); n != 1 {
				t.Errorf("the remedy was logged %d times", n)
			}
			edit(originalLimits, 0)
			edit(mistakenLimits, 1)
			edit(repairedLimits, 0)
			edit(originalLimits, 1)
			time.Sleep(edits.ReportFor)
			if got := lossesOf(t, s); got != nil {
				t.Errorf("still reported: %q", got)
			}
			edit(originalLimits, 0)
		})
	}
}

func TestNodeWithoutDiskComparesWithPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newNetwork()
		for i, step := range []struct {
			node, policy, limits string
			findings             int
		}{
			{"a", "api", originalLimits, 0},
			{"b", "api", mistakenLimits, 1},
			{"a", "api", originalLimits, 0},
			{"c", "another-service", originalLimits, 0},
		} {
			s := c.boot(t, step.node, nil, fileWith(t, step.policy, step.limits))
			if got := lossesOf(t, s); len(got) != step.findings {
				t.Errorf("step %d: got %q", i, got)
			}
		}
	})
}

func TestRevertIsNotRefused(t *testing.T) {
	const (
		moved      = "{rate: 1/s}, {rate: 9/min}, {quota: 5/month}"
		raised     = "{rate: 2/s}, {quota: 7/month}"
		wasRefused = true
	)
	type step struct{ how, limits string }
	mistake := step{"accept", mistakenLimits}
	for name, c := range map[string]struct {
		steps  []step
		limits string
		want   bool
	}{
		"mistake":                {nil, mistakenLimits, wasRefused},
		"first revision":         {[]step{mistake}, originalLimits, !wasRefused},
		"later revision":         {[]step{{"accept", "{quota: 6/month}"}, mistake}, "{quota: 6/month}", !wasRefused},
		"other amount":           {[]step{mistake}, "{quota: 8/month}", !wasRefused},
		"printed remedy":         {[]step{mistake}, repairedLimits, !wasRefused},
		"after a harmless edit":  {[]step{mistake, {"accept", raised}}, originalLimits, !wasRefused},
		"after two mistakes":     {[]step{mistake, {"accept", moved}}, originalLimits, !wasRefused},
		"after a restart":        {[]step{mistake, {"restart", originalLimits}}, originalLimits, !wasRefused},
		"reloaded":               {[]step{{"reload", mistakenLimits}}, originalLimits, !wasRefused},
		"reloaded and applied":   {[]step{{"reload", mistakenLimits}, mistake}, originalLimits, !wasRefused},
		"moved further":          {[]step{mistake}, moved, wasRefused},
		"repeated mistake":       {[]step{mistake, {"accept", originalLimits}}, mistakenLimits, wasRefused},
		"established":            {[]step{mistake, {"wait", ""}}, originalLimits, wasRefused},
		"overruled file":         {[]step{{"accept", originalLimits}, {"reload", mistakenLimits}}, mistakenLimits, wasRefused},
		"file of a later joiner": {[]step{{"accept", originalLimits}, {"join", mistakenLimits}}, mistakenLimits, wasRefused},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network := newNetwork()
				disk := &editDisk{Store: peersOf{network, "a"}}
				s := network.boot(t, "a", disk, fileWith(t, "api", originalLimits))
				for _, step := range c.steps {
					time.Sleep(time.Second)
					var err error
					switch step.how {
					case "accept":
						_, err = s.Apply(t.Context(), "f", fileWith(t, "api", step.limits).Set.Text(), true)
					case "reload":
						err = s.SetOwn(fileWith(t, "api", step.limits))
					case "restart":
						s = network.boot(t, "a", disk, fileWith(t, "api", step.limits))
					case "join":
						s = network.boot(t, "b", nil, fileWith(t, "api", step.limits))
					case "wait":
						time.Sleep(edits.ReportFor)
					}
					if err != nil {
						t.Fatal(err)
					}
				}
				s.cfg.Guard = func(_ context.Context, _, _ *policy.Set, losses []review.Loss) error {
					if len(losses) > 0 {
						return policy.ErrLoss
					}
					return nil
				}
				_, err := s.Apply(policy.WithLossCheck(t.Context()), "f", fileWith(t, "api", c.limits).Set.Text(), true)
				if errors.Is(err, policy.ErrLoss) != c.want {
					t.Errorf("got %v", err)
				}
				if _, err := s.Withdraw(t.Context()); err != nil || lossesOf(t, s) != nil {
					t.Errorf("after a withdrawal: %v, and the findings %q", err, lossesOf(t, s))
				}
			})
		})
	}
}
