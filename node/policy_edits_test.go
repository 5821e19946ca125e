package node_test

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

// A planFile is a generated policy file.
type planFile struct {
	policy, key, tier, customers, usage, extra string
	when, exempt                               string
	limits, wallet                             []planLimit
	scale, trial                               int
}

// A planLimit has a role, by which the test recognizes it whatever its name.
type planLimit struct{ name, role string }

// planAmounts has the text of each role. All amounts of one role have the same number of digits.
var planAmounts = map[string]string{
	"daily": "quota: %d00/day", "monthly": "quota: %d000/month", "tokens": "unit: tokens, quota: %d0000/month",
	"rate": "rate: %d00000/s", "added": "rate: %d000000/min", "credits": "credits: %d",
}

func limitList(limits []planLimit, amount int) string {
	var items []string
	for _, l := range limits {
		text := fmt.Sprintf(planAmounts[l.role], amount)
		if l.name != "" {
			text += ", name: " + l.name
		}
		items = append(items, "{"+text+"}")
	}
	return "[" + strings.Join(items, ", ") + "]"
}

func (f *planFile) String() string {
	return fmt.Sprintf(`version: 1
units: [tokens]
prices: {default: {tokens: %d}}
customers: {attribute: %s}
exempt: [{route: %q}]
policies:
  wallet: {key: [tenant], limits: %s}
  %s:
    when: {%s}
    key: [%s]
    usage: %s
    limits: %s
    tiers: {%s: {limits: %s}}
  %s`, f.scale, f.customers, f.exempt, limitList(f.wallet, f.trial), f.policy, f.when, f.key, f.usage,
		limitList(f.limits, f.scale), f.tier, limitList(f.limits, 5), f.extra)
}

func randomPlanFile(r *rand.Rand) *planFile {
	f := &planFile{policy: "api", key: "tenant", tier: "pro", customers: "tenant", usage: "true", scale: 1, trial: 5}
	f.when = `route: "/v1/*"`
	f.exempt = "/health"
	maybeNamed := func(role string) planLimit { return planLimit{[]string{"", role}[r.IntN(2)], role} }
	for _, i := range r.Perm(4)[:2+r.IntN(3)] {
		f.limits = append(f.limits, maybeNamed([]string{"daily", "monthly", "tokens", "rate"}[i]))
	}
	f.wallet = []planLimit{maybeNamed("credits")}
	return f
}

// planEdits change a file. i is the index of one of its limits.
var planEdits = []struct {
	name     string
	harmless bool
	apply    func(f *planFile, i int)
}{
	{"change amounts and prices", true, func(f *planFile, _ int) { f.scale = 2 }},
	{"move named limits first", true, func(f *planFile, _ int) {
		slices.SortStableFunc(f.limits, func(a, b planLimit) int { return strings.Compare(b.name, a.name) })
	}},
	{"insert a named rate", true, func(f *planFile, i int) { f.limits = slices.Insert(f.limits, i, planLimit{"x", "added"}) }},
	{"append a rate", true, func(f *planFile, _ int) { f.limits = append(f.limits, planLimit{"", "added"}) }},
	{"add an alternative", true, func(f *planFile, _ int) { f.key = "tenant|user" }},
	{"replace in shadow mode", true, func(f *planFile, _ int) {
		f.extra = "new: {key: [tenant], replaces: [api], shadow: true, limits: [{rate: 1/s}]}"
	}},
	{"add a route", true, func(f *planFile, _ int) { f.when = `route: ["/v2/*", "/v1/*"]` }},
	{"change the condition", false, func(f *planFile, i int) {
		f.when = []string{`route: "/v2/*"`, `route: "/v1/*", method: PUT`, `route: "/v1/*", not: {tenant: deal}`}[i%3]
	}},
	{"exempt more", false, func(f *planFile, _ int) { f.exempt = "/v1/free*" }},
	{"replace", false, func(f *planFile, _ int) {
		f.extra = "new: {when: {method: PUT}, key: [tenant], replaces: [api], unlimited: true, usage: false}"
	}},
	{"insert a rate", false, func(f *planFile, i int) { f.limits = slices.Insert(f.limits, i, planLimit{"", "added"}) }},
	{"reverse", false, func(f *planFile, _ int) { slices.Reverse(f.limits) }},
	{"remove a limit", false, func(f *planFile, i int) { f.limits = slices.Delete(f.limits, i, i+1) }},
	{"name a limit", false, func(f *planFile, i int) { f.limits[i].name = "other" }},
	{"remove a name", false, func(f *planFile, i int) { f.limits[i].name = "" }},
	{"insert above credits", false, func(f *planFile, _ int) { f.wallet = slices.Insert(f.wallet, 0, planLimit{"", "added"}) }},
	{"end the trial", false, func(f *planFile, _ int) { f.trial = 0 }},
	{"rename the policy", false, func(f *planFile, _ int) { f.policy = "public" }},
	{"rename the tier", false, func(f *planFile, _ int) { f.tier = "business" }},
	{"change the key", false, func(f *planFile, i int) { f.key = []string{"user", "tenant, user", "team|tenant"}[i%3] }},
	{"change customers", false, func(f *planFile, _ int) { f.customers = "user" }},
	{"change billing", false, func(f *planFile, i int) {
		f.usage = []string{"false", "{subject: user}", "{units: [tokens]}"}[i%3]
	}},
}

var planCustomers = []string{"plain", "record", "deal", "override"}

func requestOfCustomer(policyName, tenant string) policy.Request {
	attributes := map[string]string{"tenant": tenant, "user": tenant + "-1", "route": "/v1/search"}
	return policy.Request{Policy: policyName, Attributes: attributes}
}

// openBusiness applies f, and adds customers.
func (s *shop) openBusiness(f *planFile, overridden int) {
	_, err := s.Apply(s.t.Context(), "f", f.String())
	s.must(err)
	s.addCustomers(f, overridden)
}

// addCustomers gives each customer settings, a balance and usage under f, which is in force.
func (s *shop) addCustomers(f *planFile, overridden int) {
	ctx := s.t.Context()
	p, err := s.Policies().Policy("api")
	s.must(err)
	own := limitList([]planLimit{{p.Limits[overridden].Name, f.limits[overridden].role}}, 9)
	s.must(s.Customers().Change(ctx, policy.CustomerChange{ID: "record", Tier: new("pro")})[0].Err)
	for _, r := range s.SetLimits(ctx, []policy.KeyLimits{
		{Policy: "api", Key: "deal", Text: `{"tier": "pro"}`},
		{Policy: "api", Key: "override", Text: "{keep_others: true, limits: " + own + "}"},
	}) {
		s.must(r.Err)
	}
	for i, tenant := range planCustomers {
		_, err := s.AddCredits(ctx, policy.TopUp{Policy: "wallet", Key: tenant, Amount: "50", ID: "pay_1"})
		s.must(err)
		req := requestOfCustomer("", tenant)
		req.Costs = map[string]int64{"requests": int64(2 + i), "tokens": 70}
		if d, err := s.Check(ctx, req); err != nil || !d.Allowed {
			s.t.Fatalf("%s: %+v, %v", tenant, d, err)
		}
	}
	time.Sleep(time.Second) // rates refill
	synctest.Wait()
}

// holdings describes what each customer has, in terms that depend on no name of a limit.
func (s *shop) holdings(f *planFile) map[string]string {
	all := map[string]string{}
	for _, tenant := range planCustomers {
		req := requestOfCustomer("", tenant)
		x, err := s.Explain(s.t.Context(), &req)
		s.must(err)
		for _, applied := range x.Policies {
			if !applied.Applies {
				continue
			}
			if p, _ := s.Policies().Policy(applied.Policy); p.Usage != nil {
				bill, _ := p.Bill(&req)
				all[tenant+" bill"] = fmt.Sprint(p.UsageName(), " ", bill.Subject, p.MeteredUnits())
			}
			u, err := s.Usage(s.t.Context(), requestOfCustomer(applied.Policy, tenant))
			s.must(err)
			for _, l := range u.Limits {
				amount := strings.TrimPrefix(l.Limit.String(), fmt.Sprint(f.scale))
				all[fmt.Sprint(tenant, " ", amount, " ", l.Unit)] = l.Used.String()
			}
		}
	}
	return all
}

// lostHoldings describes the holdings of before that differ in after.
func lostHoldings(before, after map[string]string) string {
	maps.DeleteFunc(after, func(what, _ string) bool { return before[what] == "" })
	return cmp.Diff(before, after)
}

func TestEditsKeepStateOrAreReported(t *testing.T) {
	for seed := range machine.Trim(1, 4) * len(planEdits) {
		edit := planEdits[seed%len(planEdits)]
		t.Run(fmt.Sprint(edit.name, " ", seed), func(t *testing.T) {
			inShop(t, func(c *node.Config) { c.Ring.Partitions = 3 }, func(t *testing.T, s *shop) {
				r := rand.New(rand.NewPCG(uint64(seed), 0))
				f := randomPlanFile(r)
				s.openBusiness(f, r.IntN(len(f.limits)))
				old, before := f.String(), s.holdings(f)
				edit.apply(f, r.IntN(len(f.limits)))
				applied, err := s.Apply(t.Context(), "f", f.String())
				s.must(err)
				lost := lostHoldings(before, s.holdings(f))
				if reported := len(applied.Losses) > 0; (lost != "" && !reported) || (edit.harmless && reported) {
					t.Errorf("from\n%s\nto\n%s\nreported %q, lost:\n%s", old, f, applied.Losses, lost)
				}
			})
		})
	}
}

func TestLossChecks(t *testing.T) {
	machine.Sweep(t)
	refused := []string{
		"insert a rate", "insert above credits", "name a limit", "end the trial", "rename the policy", "rename the tier",
		"change the key", "change customers",
	}
	newFile := func() *planFile {
		f := randomPlanFile(rand.New(rand.NewPCG(0, 0)))
		f.limits = []planLimit{{"", "monthly"}, {"rate", "rate"}}
		f.wallet = []planLimit{{"", "credits"}}
		return f
	}
	inShop(t, nil, func(t *testing.T, s *shop) {
		for _, hasCustomers := range []bool{false, true} {
			if hasCustomers {
				s.openBusiness(newFile(), 0)
			}
			for _, edit := range planEdits {
				f := newFile()
				edit.apply(f, 0)
				_, err := s.Apply(t.Context(), "f", newFile().String())
				s.must(err)
				_, err = s.ApplyForced(policy.WithLossCheck(t.Context()), "f", f.String())
				want := hasCustomers && slices.Contains(refused, edit.name) || edit.name == "rename the policy" // it is billed
				if errors.Is(err, policy.ErrLoss) != want || (s.Policies().Text() != f.String()) != want {
					t.Errorf("%s, customers %v: got %v", edit.name, hasCustomers, err)
				}
			}
		}
	})
}

func TestRevertPassesLossChecks(t *testing.T) {
	machine.Sweep(t)
	for _, edit := range planEdits {
		if edit.harmless {
			continue
		}
		t.Run(edit.name, func(t *testing.T) {
			inShop(t, func(c *node.Config) { c.Ring.Partitions = 3 }, func(t *testing.T, s *shop) {
				f := randomPlanFile(rand.New(rand.NewPCG(0, 0)))
				f.limits = []planLimit{{"", "monthly"}, {"", "daily"}, {"rate", "rate"}}
				f.wallet = []planLimit{{"", "credits"}}
				former := f.String()
				s.openBusiness(f, 0)
				edit.apply(f, 0)
				_, err := s.Apply(t.Context(), "f", f.String())
				s.must(err)
				_, err = s.AddCredits(t.Context(), policy.TopUp{Policy: "wallet", Key: "late", Amount: "5", ID: "pay_2"})
				s.must(err)
				_, err = s.Check(t.Context(), requestOfCustomer("", "late"))
				s.must(err)
				_, err = s.Apply(policy.WithLossCheck(t.Context()), "f", former)
				s.must(err)
			})
		})
	}
}

func TestPaymentDuringMistakenEdit(t *testing.T) {
	inShop(t, nil, func(t *testing.T, s *shop) {
		const key = "a'; b"
		pay := func(amount, id string) (policy.TopUpResult, error) {
			return s.AddCredits(t.Context(), policy.TopUp{Policy: "prepaid", Key: key, Amount: amount, ID: id})
		}
		warnings := func() string {
			u, err := s.Usage(t.Context(), policy.Request{Policy: "prepaid", Key: key})
			s.must(err)
			return strings.Join(u.Warnings, "")
		}
		head, _, _ := strings.Cut(prepaidPolicies, "limits:")
		_, err := s.Apply(t.Context(), "f", head+"limits: [{name: wallet, unit: price, credits: 5}]}}")
		s.must(err)
		_, err = pay("2.5", "pay_1")
		s.must(err)
		_, err = s.Rollback(t.Context(), 0)
		s.must(err)

		res, err := pay("2.5", "pay_1")
		text, id, found := strings.Cut(res.Warning, `drossel credit add prepaid 'a'\''; b' 2.5 --id `)
		if !found || !strings.Contains(text, `"wallet"`) || res.Balance != "5" || warnings() != res.Warning {
			t.Fatalf("got %+v, %v, and the warnings %q", res, err, warnings())
		}
		if _, err := pay("3", id); !errors.Is(err, policy.ErrInvalid) {
			t.Errorf("moving more than was paid: %v", err)
		}
		for range 2 {
			if res, err := pay("2.5", id); res.Balance != "7.5" || res.Warning+warnings() != "" {
				t.Errorf("after the move: %+v, %v", res, err)
			}
		}
	})
}

// BenchmarkHarmlessApply shows that the strictest check does not search the customers after a harmless edit.
func BenchmarkHarmlessApply(b *testing.B) {
	for _, customers := range []int{0, 100_000} {
		b.Run(fmt.Sprint(customers), func(b *testing.B) {
			ctx := policy.WithLossCheck(b.Context())
			must := func(_ any, err error) {
				if err != nil {
					b.Fatal(err)
				}
			}
			n, err := node.New(node.Config{})
			must(n, err)
			defer n.Close()
			must(n, n.Start(ctx))
			f := randomPlanFile(rand.New(rand.NewPCG(0, 0)))
			f.usage = "false"
			must(n.Apply(ctx, "f", f.String()))
			for i := range customers {
				id := fmt.Sprint(i)
				must(n, n.Customers().Change(ctx, policy.CustomerChange{ID: id, Tier: new("pro")})[0].Err)
				must(n.Check(ctx, requestOfCustomer("api", id)))
			}
			for b.Loop() {
				f.scale = 3 - f.scale
				must(n.Apply(ctx, "f", f.String()))
			}
		})
	}
}
