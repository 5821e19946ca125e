package policy

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/drossel-dev/drossel/bucket"
)

const queuesText = `version: 1
tiers: [gold, silver, free]
attributes: {ip: {ipv4: 24}}
prices: {"large-*": {input_tokens: 3, output_tokens: 15}, default: {input_tokens: 0.2, output_tokens: 0.8}}
policies:
  chat:
    key: [tenant, model]
    limits: {input_tokens: 200k/min, output_tokens: 40k/min, in_flight: 50}
    tiers: {free: {limits: {input_tokens: 10k/min, in_flight: 2}}}
    max_wait: 2s
    with: [spend, backend]
  spend: {key: [tenant], limits: {price: 2000/month}}
  backend: {key: [model], protect: true}
  search: {key: [], protect: true, fair_by: [tenant, ip]}
  tried: {key: [], protect: true, shadow: true, max_wait: 1s, limits: {requests: 5/s}}
  all: {key: [], limits: {requests: 50/s}}
  sampled: {key: [], limits: {requests: 50/s}, sample: 10%}
  kept: {key: [model], limits: {requests: 50/s}, tiers: {free: {share: 6, keep_back: 30%}}}
  both:
    key: [model]
    protect: {in_flight: 500, errors: 20%, breaker: 95%}
    on_unreachable: deny
    limits: {requests: 5/s}
    tiers: {gold: {unlimited: true}, silver: {limits: [{rate: 9/s}]}, free: {share: 2}}
    overrides: {big: {limits: {requests: 7/s}}}
  paced:
    key: [user]
    max_wait: 3s
    limits:
      - {name: a, algorithm: pacer, rate: 1/s}
      - {name: b, algorithm: pacer, rate: 2/s, max_queue: 4}
      - {name: c, algorithm: pacer, rate: 3/s, max_wait: 1s}
      - {name: d, algorithm: pacer, rate: 4/s, max_wait: 0, max_queue: 0}
`

// eachQueueSet calls test with the set of queuesText, and with one made again of its policies.
func eachQueueSet(t *testing.T, test func(s *Set)) {
	t.Helper()
	s, err := Parse("queues", []byte(queuesText))
	if err != nil {
		t.Fatal(err)
	}
	test(s)
	d := s.Definition()
	for i, p := range s.sorted {
		d.Policies[i] = *p
	}
	if s, err = d.Set(); err != nil {
		t.Fatal(err)
	}
	test(s)
}

// having returns a request with attributes such as "tier=free user=ann".
func having(attributes string) *Request {
	req := &Request{Attributes: map[string]string{}}
	for pair := range strings.FieldsSeq(attributes) {
		name, value, _ := strings.Cut(pair, "=")
		req.Attributes[name] = value
	}
	return req
}

func TestWhichPartsHaveQueues(t *testing.T) {
	eachQueueSet(t, func(s *Set) {
		for name, want := range map[string][4]bool{
			"chat": {true, true}, "spend": {}, "backend": {1: true}, "tried": {3: true}, "all": {true}, "sampled": {}, "kept": {true},
		} {
			for _, v := range s.byName[name].Variants() {
				got := [4]bool{v.Enforced().HasQueue(), v.InFlight().HasQueue(), v.Shadowed().HasQueue(), v.ShadowedInFlight().HasQueue()}
				if got != want || v.HasQueue() != (want != [4]bool{}) {
					t.Errorf("%s, %s: queues %v, as a whole %v, want %v", name, v.label, got, v.HasQueue(), want)
				}
			}
		}
		if v, err := s.byName["kept"].Stored(`{limits: {requests: 1/s}}`); err != nil || !v.HasQueue() || v.Standing(having("")).Weight != 6 {
			t.Errorf("stored limits lose the queue: %v", err)
		}
		if without, err := NewSet(*s.byName["all"]); err != nil || without.HasQueues() || !s.HasQueues() {
			t.Errorf("HasQueues is %v with an order and %v without: %v", s.HasQueues(), without.HasQueues(), err)
		}
	})
}

func TestStanding(t *testing.T) {
	eachQueueSet(t, func(s *Set) {
		for _, c := range []struct {
			policy, tier string
			want         Standing
		}{
			{"chat", "gold", Standing{0, 100, 0, false}},
			{"chat", "", Standing{2, 1, 0.1, false}},
			{"all", "silver", Standing{1, 10, 0.1, true}},
			{"kept", "silver", Standing{1, 10, 0.1, false}},
			{"kept", "free", Standing{2, 6, 0.3, true}},
			{"kept", "tin", Standing{2, 6, 0.3, true}},
		} {
			req := having("tier=" + c.tier)
			if got := s.byName[c.policy].For(req).Enforced().Standing(req); got != c.want {
				t.Errorf("%s, tier %q: %+v, want %+v", c.policy, c.tier, got, c.want)
			}
		}
	})
}

func TestFlows(t *testing.T) {
	eachQueueSet(t, func(s *Set) {
		for _, c := range []struct {
			policy, a, b string
			same         bool
		}{
			{"all", "tenant=a user=x", "tenant=a user=y", true},
			{"all", "tenant=a", "user=a", false},
			{"chat", "tenant=a user=x", "tenant=a user=y", false},
			{"search", "ip=192.0.2.1", "ip=192.0.2.2", true},
			{"search", "ip=192.0.2.1", "tenant=192.0.2.0/24", false},
			{"search", "user=x", "", true},
		} {
			p, a, room := s.byName[c.policy], having(c.a), make([]byte, 0, 64)
			if same := string(p.AppendFlow(nil, a)) == string(p.AppendFlow(nil, having(c.b))); same != c.same {
				t.Errorf("%+v: same is %v", c, same)
			}
			if n := testing.AllocsPerRun(10, func() { p.AppendFlow(room, a); p.Standing(a) }); n > 0 {
				t.Errorf("%+v: %v allocations", c, n)
			}
		}
		backend, other := s.byName["backend"], s.byName["chat"].Besides(&Request{Parts: []string{"a", "m"}})
		if string(backend.AppendFlow(nil, &other)) != string(backend.AppendFlow(nil, having("tenant=a"))) {
			t.Error("the tenant in a key is not seen through with")
		}
	})
}

func TestProtectIsALearnedLimit(t *testing.T) {
	eachQueueSet(t, func(s *Set) {
		p := s.byName["both"]
		if *p.Protect != (Protection{500, 0.2, 0.95, false, UnreachableDeny}) || !s.CountsInFlight(&Request{Policy: "search"}) || p.Validate() != nil {
			t.Errorf("%+v: %v", p.Protect, p.Validate())
		}
		want := []Limit{{Name: "protect", Limit: bucket.Limit{Burst: 500}, InFlight: true, Learned: true, OnUnreachable: UnreachableDeny}}
		for _, v := range p.Variants() {
			if v.Unlimited != (v.InFlight() == nil) || !v.Unlimited && (len(v.Limits) < 2 || !cmp.Equal(v.InFlight().Limits, want)) {
				t.Errorf("%s has %+v", v.label, v.Limits)
			}
		}
		for _, text := range []string{`{unlimited: true}`, `{tier: gold}`, `{limits: [{name: requests, rate: 1/s}]}`} {
			v, err := p.StoredInFlight(text, p.InFlight())
			if settled, _ := p.Settle("", text); err != nil || !cmp.Equal(v.ownLimits(), want) || settled.Dropped != nil {
				t.Errorf("%s leaves %+v and drops %v: %v", text, v.ownLimits(), settled.Dropped, err)
			}
		}
		for _, text := range []string{`{limits: {in_flight: 3}}`, `{limits: {protect: 3}}`, `{limits: [{name: protect, in_flight: 3}]}`} {
			if _, err := p.Stored(text); err == nil || !strings.Contains(err.Error(), "learns") {
				t.Errorf("%s: %v", text, err)
			}
		}
	})
}

func TestPacersInheritMaxWait(t *testing.T) {
	eachQueueSet(t, func(s *Set) {
		for i, want := range []string{"max_wait 3s", "max_wait 3s, max_queue 4", "max_wait 1s", "max_wait 0s"} {
			if got := s.byName["paced"].LimitText(i); !strings.HasSuffix(got, want) {
				t.Errorf("%s, want %s", got, want)
			}
		}
	})
	s, err := NewSet(Policy{Name: "a", MaxWait: time.Minute, Limits: []Limit{{Limit: bucket.Limit{Algorithm: bucket.Pacer, Count: 1, Per: time.Second}}}})
	if err != nil || s.byName["a"].Limits[0].MaxWait != time.Minute {
		t.Errorf("a pacer from Go does not take it: %v", err)
	}
}

func TestInvalidQueueSettings(t *testing.T) {
	refused := func(order, fields, want string) {
		t.Helper()
		_, err := Parse("f", []byte("version: 1\n"+order+"\npolicies: {a: {key: [user], "+fields+"}}"))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%s %s: %v, want only %q", order, fields, err, want)
		}
	}
	const rate = "limits: {requests: 50/s}, "
	for fields, want := range map[string]string{
		rate + "max_wait: 11min":                                 "want 0 to 10min",
		rate + "max_wait: 1s, consistency: strict":               "Redis has no queue",
		rate + "max_wait: 1s, sample: 10%":                       "is sampled",
		rate + "max_wait: 1s, cost: {after: true}":               "cost.after",
		rate + "sample: 10%, tiers: {free: {keep_back: 5%}}":     "is sampled",
		rate + "fair_by: tenant":                                 "want a list",
		rate + "fair_by: [a, a]":                                 "twice",
		rate + "tiers: {fre: {share: 1}}":                        `did you mean "free"`,
		rate + "tiers: {free: {share: 5%}}":                      "want a weight",
		rate + "tiers: {free: {share: inf}}":                     "want 0.001 to",
		rate + "tiers: {free: {keep_back: 100%}}":                "less than 100%",
		rate + "tiers: {free: {keep_back: 0.3}}":                 "want a percentage",
		rate + "tiers: {free: {share: 1, unlimited: true}}":      "never waits",
		rate + "overrides: {ann: {share: 1}}":                    "apply only to tiers",
		"protect: false":                                         `"limits" is missing`,
		"protect: 500":                                           "want true, or",
		"protect: {in_flight: 0}":                                "at least 1",
		"protect: {errors: 120%}":                                "at most 100%",
		"protect: true, unlimited: true":                         "protects nothing",
		"protect: true, consistency: strict":                     "a separate policy",
		"protect: true, sample: 10%":                             "a separate policy",
		"protect: true, limits: {in_flight: 5}":                  "set an upper bound in protect",
		"protect: true, tiers: {free: {limits: {in_flight: 5}}}": "set an upper bound in protect",
		"protect: true, limits: [{name: protect, rate: 1/s}]":    "rename this limit",
	} {
		refused("tiers: [paid, free]", fields, want)
	}
	refused("", rate+"tiers: {free: {share: 1}}", "add that list")
	refused("tiers: [a, a]", rate, "twice")
	refused("tiers: [a,b,c,d,e,f,g,h,i,j,k,l,m,n,o,p,q]", rate, "at most 16")
	for _, p := range []Policy{
		{Name: "a", Protect: &Protection{Errors: math.NaN()}},
		{Name: "a", Protect: &Protection{}, MaxWait: -1},
		{Name: "a", Protect: &Protection{}, Tiers: map[string]Plan{"free": {Share: 1}}},
	} {
		if _, err := NewSet(p); err == nil {
			t.Errorf("%+v is accepted", p)
		}
	}
}

func TestExplainQueues(t *testing.T) {
	eachQueueSet(t, func(s *Set) {
		for name, want := range map[string]string{
			"chat":   "queue   it may wait up to 2s; requests take turns by caller|user|ip\n",
			"kept":   `tier    not listed in tiers, so it counts as "free" (3 of 3), weight 6; 30% is reserved for higher tiers`,
			"both":   "can handle, errors 20%, breaker 95%\n",
			"search": "protect: in_flight learned, takes 1 request\n",
			"tried":  "no request waits, in shadow mode",
		} {
			req := having("tenant=a model=m")
			req.Policy = name
			if x, err := s.Explain(req); err != nil || !strings.Contains(x.String(), want) {
				t.Errorf("%v, %v\nwant %s", x, err, want)
			}
		}
	})
}
