package node_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

// reload replaces the node's own policies.
func (s *shop) reload(text string) {
	s.t.Helper()
	set, err := policy.Parse("f", []byte(text))
	s.must(err)
	s.must(s.SetPolicies(set, node.Source{}))
}

// findings returns what drossel doctor shows as warnings and as notes.
func (s *shop) findings() (warnings, notes []string) {
	s.t.Helper()
	members, err := s.Examine(s.t.Context())
	s.must(err)
	return members[0].Facts.PolicyLosses, members[0].Facts.PolicyNotes
}

// inShopWith is inShop for a small node with the given policies.
func inShopWith(t *testing.T, text string, play func(*testing.T, *shop)) {
	set, err := policy.Parse("f", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	inShop(t, func(c *node.Config) {
		c.Policies = set
		c.Ring.Partitions = 3
	}, play)
}

func TestEditsWarnOnlyIfAKeyIsAffected(t *testing.T) {
	machine.Sweep(t)
	for seed := range machine.Trim(1, 2) * len(planEdits) {
		edit := planEdits[seed%len(planEdits)]
		for _, hasCustomers := range []bool{false, true} {
			t.Run(fmt.Sprint(edit.name, " ", seed, " ", hasCustomers), func(t *testing.T) {
				r := rand.New(rand.NewPCG(uint64(seed), 1))
				f := randomPlanFile(r)
				old := f.String()
				inShopWith(t, old, func(t *testing.T, s *shop) {
					if hasCustomers {
						s.addCustomers(f, r.IntN(len(f.limits)))
					}
					before := s.holdings(f)
					maps.DeleteFunc(before, func(_, used string) bool { return used == "0" }) // nothing to lose
					edit.apply(f, r.IntN(len(f.limits)))
					s.reload(f.String())
					warnings, _ := s.findings()
					lost := lostHoldings(before, s.holdings(f))
					isFalse := warnings != nil && (!hasCustomers || edit.harmless)
					if isFalse || (warnings == nil && hasCustomers && lost != "") {
						t.Errorf("from\n%s\nto\n%s\nwarned %q, lost:\n%s", old, f, warnings, lost)
					}
				})
			})
		}
	}
}

// Each edit is made twice in a shop with other business: without and with the key that it affects.
func TestUnusedPartsCanBeEdited(t *testing.T) {
	machine.Sweep(t)
	const file = `version: 1
customers: {}
policies:
  api:
    key: [tenant]
    limits: [{name: plan, quota: 100/month}, {name: pace, rate: 20/s}]
    tiers: {team: {limits: {plan: 900/month}}, pro: {limits: {plan: 800/month}}}
  export: {when: {route: /export}, key: [tenant], limits: [{name: files, quota: 5/month}]}
  meter: {when: {route: /meter}, key: [tenant], usage: true, limits: [{rate: 99/s}]}
  login: {when: {route: /login}, key: [tenant], block_for: 1h, limits: [{rate: 1/min}]}
`
	check := func(route string, times int) func(*shop) {
		return func(s *shop) {
			for range times {
				_, err := s.Check(s.t.Context(), policy.Request{Attributes: map[string]string{"tenant": "x", "route": route}})
				s.must(err)
			}
		}
	}
	setTier := func(id, tier string) func(*shop) {
		return func(s *shop) {
			s.must(s.Customers().Change(s.t.Context(), policy.CustomerChange{ID: id, Tier: &tier})[0].Err)
		}
	}
	override := func(s *shop) {
		s.must(s.SetLimits(s.t.Context(), []policy.KeyLimits{{Policy: "api", Key: "y", Text: "{limits: {pace: 5/s}}"}})[0].Err)
	}
	for name, c := range map[string]struct {
		from, to string
		use      func(*shop)
	}{
		"remove a tier":   {", pro: {limits: {plan: 800/month}}", "", setTier("y", "pro")},
		"free a tier":     {"{limits: {plan: 800/month}}", "{unlimited: true}", setTier("y", "pro")},
		"remove a rate":   {", {name: pace, rate: 20/s}", "", override},
		"rename a quota":  {"name: files", "name: exports", check("/export", 1)},
		"rename a policy": {"export:", "download:", check("/export", 1)},
		"change a route":  {"/export", "/download", check("/export", 1)},
		"end billing":     {" usage: true,", "", check("/meter", 1)},
		"end bans":        {" block_for: 1h,", "", check("/login", 2)},
	} {
		for _, isUsed := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " ", isUsed), func(t *testing.T) {
				inShopWith(t, file, func(t *testing.T, s *shop) {
					setTier("x", "team")(s)
					check("/login", 1)(s)
					if isUsed {
						c.use(s)
					}
					time.Sleep(10 * time.Second)
					synctest.Wait()
					s.reload(strings.Replace(file, c.from, c.to, 1))
					if warnings, notes := s.findings(); (warnings != nil) != isUsed || (notes != nil) == isUsed {
						t.Errorf("got the warnings %q and the notes %q", warnings, notes)
					}
				})
			})
		}
	}
}

func TestTierFromRequests(t *testing.T) {
	const file = "{version: 1, policies: {api: {key: [user], limits: [{name: plan, quota: 5/month}], tiers: {pro: {limits: {plan: 9/month}}}}}}"
	for _, tier := range []string{"", "pro"} {
		inShopWith(t, file, func(t *testing.T, s *shop) {
			_, err := s.Check(t.Context(), policy.Request{Attributes: map[string]string{"user": "ann", "tier": tier}})
			s.must(err)
			s.reload(strings.Replace(file, "pro:", "business:", 1))
			if warnings, _ := s.findings(); (warnings != nil) != (tier == "pro") {
				t.Errorf("tier %q: got %q", tier, warnings)
			}
		})
	}
}

// A key's next check deactivates a renamed limit, which must not hide its usage from a later search.
func TestDetachedUsageIsStillFound(t *testing.T) {
	const file = "{version: 1, policies: {api: {key: [user], limits: [{name: %s, quota: 5/month}]}}}"
	inShopWith(t, fmt.Sprintf(file, "old"), func(t *testing.T, s *shop) {
		for _, name := range []string{"old", "new"} {
			s.reload(fmt.Sprintf(file, name))
			_, err := s.Check(t.Context(), policy.Request{Policy: "api", Key: "ann"})
			s.must(err)
		}
		s.reload("{version: 1, policies: {api: {key: [user], limits: [{rate: 1/s}]}}}")
		if warnings, _ := s.findings(); !strings.Contains(fmt.Sprint(warnings), `"old"`) {
			t.Errorf("got %q", warnings)
		}
	})
}

func TestSideEffectsAreNotes(t *testing.T) {
	const file = "{version: 1, policies: {wallet: {key: [user], limits: [{credits: %d}]}}}"
	inShopWith(t, fmt.Sprintf(file, 0), func(t *testing.T, s *shop) {
		s.reload(fmt.Sprintf(file, 100))
		if warnings, notes := s.findings(); warnings != nil || len(notes) != 1 || !strings.Contains(notes[0], "gains 100") {
			t.Errorf("got the warnings %q and the notes %q", warnings, notes)
		}
	})
}

func TestRestoredFileReportsWhatItDrops(t *testing.T) {
	const first = "version: 1\npolicies:\n  api: {key: [tenant], limits: [{name: m, quota: 9/month}]}\n"
	exempting := strings.Replace(first, "policies:", "exempt: [{route: /models}]\npolicies:", 1)
	const added = "  export: {key: [tenant], limits: [{name: m, quota: 9/month}]}\n"
	for _, addsPolicy := range []bool{false, true} {
		inShopWith(t, first, func(t *testing.T, s *shop) {
			use := func(name string) {
				_, err := s.Check(t.Context(), policy.Request{Policy: name, Key: "acme"})
				s.must(err)
			}
			use("api")
			s.reload(exempting)
			if warnings, _ := s.findings(); warnings == nil {
				t.Fatal("the exemption is not reported")
			}
			if addsPolicy {
				s.reload(exempting + added)
				use("export")
			}
			s.reload(first)
			if warnings, _ := s.findings(); (warnings != nil) != addsPolicy {
				t.Errorf("with an added policy %t, the warnings are %q", addsPolicy, warnings)
			}
		})
	}
}
