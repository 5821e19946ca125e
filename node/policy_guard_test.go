package node_test

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/overview"
	"github.com/drossel-dev/drossel/node/store"
	"github.com/drossel-dev/drossel/test/machine"
)

// A guardedShop is a node that guards its file as a daemon does, and can restart.
type guardedShop struct {
	shop
	dir  string
	stop func()
}

func (s *guardedShop) parse(text string) *policy.Set {
	set, err := policy.Parse("f", []byte(text))
	s.must(err)
	return set
}

func fileSource() node.Source {
	return node.Source{Kind: node.SourceFile, Name: "f", Revision: uint64(time.Now().UnixMilli())}
}

// boot starts the node with a file, and returns the refusal of that file, if any.
func (s *guardedShop) boot(text string) error {
	disk, err := store.Open(s.dir, slog.New(slog.DiscardHandler))
	s.must(err)
	cfg := node.Config{Policies: s.parse(text), PolicySource: fileSource(), GuardPolicies: true, Store: disk, Groups: disk}
	cfg.Ring.Partitions = 3
	if s.Node, err = node.New(cfg); err != nil {
		s.must(disk.Close())
		return err
	}
	s.stop = func() { s.must(errors.Join(s.Close(), disk.Close())) }
	s.must(s.Start(s.t.Context()))
	time.Sleep(5 * time.Second)
	return nil
}

func (s *guardedShop) apply(text string) error {
	_, err := s.Apply(policy.WithLossCheck(s.t.Context()), "f", text)
	return err
}

func (s *guardedShop) write(text string) error { return s.SetPolicies(s.parse(text), fileSource()) }

const unrelatedFile = "{version: 1, policies: {web: {when: {route: /}, key: [ip], limits: [{rate: 9/s}]}}}"

// editRoutes are the ways in which next takes the place of old. file returns the file of a node to which old is
// applied, or is nil if old is the file itself.
var editRoutes = []struct {
	name      string
	isWritten bool
	file      func(next string) string
	edit      func(s *guardedShop, old, next string) error
}{
	{"apply", true, nil, func(s *guardedShop, _, next string) error { return s.apply(next) }},
	{"file", true, nil, func(s *guardedShop, _, next string) error { return s.write(next) }},
	{"restart", true, nil, func(s *guardedShop, old, next string) error {
		s.stop()
		if err := s.boot(next); !errors.Is(err, policy.ErrLoss) {
			return err
		}
		s.must(s.boot(old))
		return s.write(next)
	}},
	{"displace", false, func(string) string { return unrelatedFile }, func(s *guardedShop, _, next string) error {
		return s.write(next)
	}},
	{"withdraw", false, func(next string) string { return next }, func(s *guardedShop, _, _ string) error {
		_, err := s.Withdraw(policy.WithLossCheck(s.t.Context()))
		return err
	}},
}

// randomEdit changes the names, positions, keys or amounts of f. It reports whether it may have removed a limit,
// and added none.
func randomEdit(r *rand.Rand, f *planFile) (isRemoval bool) {
	i := r.IntN(len(f.limits))
	switch moved := f.limits[i]; r.IntN(8) {
	case 0:
		f.limits = slices.Delete(f.limits, i, i+1)
		return true
	case 1:
		f.limits = slices.Delete(f.limits, i, i+1)
		f.extra = "moved: {key: [tenant], limits: " + limitList([]planLimit{moved}, f.scale) + "}"
	case 2:
		f.extra = "moved: {key: [tenant], limits: " + limitList(f.wallet, f.trial) + "}"
		f.wallet = []planLimit{{"pace", "added"}}
	default:
		// These take requests away from a limit, and leave its state alone.
		reportedOnly := []string{"change the condition", "exempt more", "replace", "change billing"}
		edit := planEdits[r.IntN(len(planEdits))]
		if slices.Contains(reportedOnly, edit.name) {
			return randomEdit(r, f)
		}
		edit.apply(f, i)
		return edit.name == "remove a limit"
	}
	return false
}

// After an edit by any route, customers have their quotas, balances, overrides and bills. Only a limit that
// somebody has plainly removed may be gone.
func TestNoEditDetachesState(t *testing.T) {
	refused, accepted := 0, 0
	for seed := range machine.Trim(25, 100) {
		route := editRoutes[seed%len(editRoutes)]
		t.Run(fmt.Sprint(route.name, " ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f, next := randomPlanFile(rand.New(rand.NewPCG(uint64(seed), 2))), randomPlanFile(rand.New(rand.NewPCG(uint64(seed), 2)))
				r := rand.New(rand.NewPCG(uint64(seed), 3))
				isPlainRemoval := randomEdit(r, next) && route.isWritten
				s := &guardedShop{shop: shop{t: t}, dir: t.TempDir()}
				if route.file == nil {
					s.must(s.boot(f.String()))
					s.addCustomers(f, r.IntN(len(f.limits)))
				} else {
					s.must(s.boot(route.file(next.String())))
					s.openBusiness(f, r.IntN(len(f.limits)))
				}
				defer func() { s.stop() }()
				before := s.holdings(f)
				// The counts of rates may go, but not their overrides, whose amounts start with 9.
				maps.DeleteFunc(before, func(what, used string) bool { return used == "0" && !strings.Contains(what, " 9") })

				err := route.edit(s, f.String(), next.String())
				if errors.Is(err, policy.ErrLoss) {
					refused, next, isPlainRemoval = refused+1, f, false
				} else {
					s.must(err)
					accepted++
				}
				after := s.holdings(next)
				maps.DeleteFunc(before, func(what, _ string) bool { return isPlainRemoval && after[what] == "" })
				if lost := lostHoldings(before, after); lost != "" {
					t.Errorf("from\n%s\nto\n%s\ngot %v, and lost:\n%s", f, next, err, lost)
				}
			})
		})
	}
	if refused+accepted > 20 && (refused == 0 || accepted == 0) {
		t.Errorf("%d edits were refused, and %d accepted", refused, accepted)
	}
}

func TestOrdinaryEditsAreAccepted(t *testing.T) {
	const file = `version: 1
customers: {attribute: tenant}
policies:
  api:
    key: [tenant]
    usage: true
    limits: [{name: pace, rate: 20/s}, {name: plan, quota: 100/month}]
    tiers: {pro: {limits: {plan: 900/month}}, team: {limits: {plan: 500/month}}}
  promo: {when: {route: /v1/search}, key: [tenant], limits: [{name: trial, quota: 50/month}]}
  login: {key: [user], limits: [{rate: 5/h}]}
  idle: {when: {route: /idle}, key: [tenant], limits: [{name: files, quota: 5/day}]}
  wallet: {key: [tenant], limits: [{name: balance, credits: 0}]}
`
	const promo = "  promo: {when: {route: /v1/search}, key: [tenant], limits: [{name: trial, quota: 50/month}]}\n"
	for name, c := range map[string]struct{ from, to, remedy string }{
		"other amount":            {"100/month", "200/month", ""},
		"other period":            {"50/month", "20/week", ""},
		"other rate":              {"20/s", "600/min", ""},
		"new rate":                {"[{name: pace", "[{name: hourly, rate: 900/h}, {name: pace", ""},
		"new quota":               {"100/month}", "100/month}, {name: daily, quota: 20/day}", ""},
		"new policy":              {"  idle:", "  export: {key: [tenant], limits: [{quota: 5/day}]}\n  idle:", ""},
		"new billed policy":       {"  idle:", "  export: {key: [tenant], usage: true, limits: [{rate: 5/s}]}\n  idle:", ""},
		"new tier":                {"{pro:", "{gold: {unlimited: true}, pro:", ""},
		"new trial":               {"credits: 0", "credits: 5", ""},
		"reordered limits":        {"{name: pace, rate: 20/s}, {name: plan, quota: 100/month}", "{name: plan, quota: 100/month}, {name: pace, rate: 20/s}", ""},
		"removed promotion":       {promo, "", ""},
		"rate for promotion":      {promo, "  search: {key: [tenant], limits: [{rate: 5/s}]}\n", ""},
		"removed rate":            {"{name: pace, rate: 20/s}, ", "", ""},
		"renamed rate":            {"name: pace", "name: burst", ""},
		"renamed login":           {"login:", "signin:", ""},
		"other key of login":      {"key: [user]", "key: [user, route]", ""},
		"rate before login's":     {"[{rate: 5/h}]", "[{rate: 1/s}, {rate: 5/h}]", ""},
		"renamed unused quota":    {"name: files", "name: uploads", ""},
		"renamed unused tier":     {"team:", "business:", ""},
		"rename with formerly":    {"  wallet: {", "  prepaid: {formerly: wallet, ", ""},
		"renamed promotion":       {"promo:", "spring:", "formerly: promo"},
		"removed credits":         {"{name: balance, credits: 0}", "{name: pace, rate: 9/s}", "discard: [wallet/balance]"},
		"renamed billed policy":   {"  api:\n", "  public:\n    formerly: api\n", "usage: {name: api}"},
		"renamed policy and bill": {"  api:\n    key: [tenant]\n    usage: true", "  public:\n    formerly: api\n    key: [tenant]\n    usage: {name: public}", ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &guardedShop{shop: shop{t: t}, dir: t.TempDir()}
			s.must(s.boot(file))
			defer s.stop()
			s.must(s.Customers().Change(t.Context(), policy.CustomerChange{ID: "acme", Tier: new("pro")})[0].Err)
			_, err := s.AddCredits(t.Context(), policy.TopUp{Policy: "wallet", Key: "acme", Amount: "50", ID: "pay_1"})
			s.must(err)
			if d, err := s.Check(t.Context(), requestOfCustomer("", "acme")); err != nil || !d.Allowed {
				t.Fatalf("got %+v, %v", d, err)
			}
			err = s.apply(strings.Replace(file, c.from, c.to, 1))
			if !strings.Contains(file, c.from) || (err == nil) != (c.remedy == "") || !strings.Contains(fmt.Sprint(err), c.remedy) {
				t.Errorf("%s: got %v, want the remedy %q", name, err, c.remedy)
			}
		})
	}
}

func TestRenamedPolicyKeepsItsBill(t *testing.T) {
	for name, wantNames := range map[string]string{"chat": "[chat]", "talk": "[chat talk]"} {
		synctest.Test(t, func(t *testing.T) {
			n := startMetered(t, nil, "a", t.TempDir(), retention)
			use := func(policyName, id string, cost int64) {
				_, err := n.Check(t.Context(), policy.Request{Policy: policyName, Key: "acme", Cost: cost, ID: id})
				must(t, err)
			}
			use("chat", "first", 3)
			_, err := n.Apply(policy.WithLossCheck(t.Context()), "f",
				"{version: 1, policies: {talk: {formerly: chat, key: [tenant], limits: [{rate: 9/s}], usage: {name: "+name+"}}}}")
			must(t, err)
			use("talk", "first", 3) // a retry
			use("talk", "second", 4)
			r, err := n.Reserve(t.Context(), policy.ReserveRequest{Request: policy.Request{Policy: "talk", Key: "acme"}, Begin: true})
			must(t, err)
			time.Sleep(20 * time.Minute)
			total := func(policyName string) string {
				h, err := n.UsageHistory(t.Context(), overview.HistoryQuery{Policy: policyName})
				must(t, err)
				return h.Total["requests"]
			}
			if !r.Decision.Allowed || total("chat") != "8" || total("talk") != "8" {
				t.Errorf("%s: the reports have %s and %s requests, want 8", name, total("chat"), total("talk"))
			}
			// Without the policy, each report shows what was recorded under its name.
			_, err = n.Apply(t.Context(), "f", "{version: 1, policies: {}}")
			must(t, err)
			names := slices.DeleteFunc([]string{"chat", "talk"}, func(name string) bool {
				_, err := n.UsageHistory(t.Context(), overview.HistoryQuery{Policy: name})
				return err != nil
			})
			if fmt.Sprint(names) != wantNames {
				t.Errorf("%s: usage is recorded as %v, want %s", name, names, wantNames)
			}
		})
	}
}
