package node

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/access"
)

const offPolicies = `units: [requests, input_tokens]
policies:
  api: {key: [user], limits: [{name: rate, rate: 2/h}, {name: month, quota: 3/month}], overrides: {mal: {limits: [{name: rate, rate: 0/s}]}}}
  login: {key: [user], limits: [{rate: 1/min}], block_for: 30m, on_missing: deny}
  paced: {key: [user], limits: [{rate: 1/min, algorithm: pacer, max_wait: 5m}]}
  queued: {key: [user], limits: [{rate: 1/min}], max_wait: 5m}
  calls: {key: [user], limits: {in_flight: 1}}
  after: {key: [user], cost: {after: true}, limits: [{name: rate, rate: 5/h}, {name: month, quota: 5/month}]}
  llm: {key: [user], limits: [{name: rate, rate: 1/h}, {name: tokens, unit: input_tokens, quota: 10/month}]}
  mixed: {key: [user], max_wait: 5m, limits: [{rate: 1/min}, {name: tokens, unit: input_tokens, rate: 5/s}]}
  partner: {key: [user], limits: [{rate: 1/h}], pausable: true}
  backend: {key: [], protect: {in_flight: 1}}
`

func turnOff(t *testing.T, n *Node, name string) {
	t.Helper()
	s, err := n.TurnLimitsOff(access.WithWho(ctx, access.Who{Token: "olga"}), name, time.Time{}, "incident 12")
	if err != nil || s.Lack != nil {
		t.Fatalf("%+v, %v", s, err)
	}
}

func turnOn(t *testing.T, n *Node, name string) {
	t.Helper()
	if s, err := n.TurnLimitsOn(ctx, name, ""); err != nil || s.Lack != nil || s.Unchanged {
		t.Fatalf("%+v, %v", s, err)
	}
}

// wantPassing sends a request to the nodes in turn, and requires that so many pass without a delay.
func wantPassing(t *testing.T, nodes []*Node, req policy.Request, want, of int) {
	t.Helper()
	var got int
	for i := range of {
		if d := check(t, nodes[i%len(nodes)], req); d.Allowed && d.Wait() == 0 && d.Waited == 0 {
			got++
		}
	}
	if got != want {
		t.Errorf("%d of %d are admitted, want %d: %+v", got, of, want, req)
	}
}

func wantUsed(t *testing.T, n *Node, name, key string, want ...int64) {
	t.Helper()
	pl := planOf(t, n, name)
	all, err := n.engine.Read(ctx, locate(t, n, pl, &policy.Request{Policy: name, Key: key, CheckOnly: true}))
	if err != nil {
		t.Fatal(err)
	}
	for i, r := range all {
		if r.Used != want[i] {
			t.Errorf("%s has used %d of %s/%s, want %d", key, r.Used, name, pl.Limits[i].Name, want[i])
		}
	}
}

func rateInCode(t *testing.T, name, rate string) policy.Request {
	t.Helper()
	limit, longer, err := policy.ParseWindows(rate)
	if err != nil {
		t.Fatal(err)
	}
	return policy.Request{Policy: name, Key: "ann", Limit: &limit, Longer: longer}
}

func TestLimitsOffAdmitOnAllPaths(t *testing.T) {
	explaining(t, offPolicies, func(t *testing.T, nodes []*Node) {
		named := policy.Request{Policy: "api", Key: "ann"}
		inline, windows := rateInCode(t, "code", "1/h"), rateInCode(t, "windows", "1/min; 1/h")
		wantPassing(t, nodes, named, 2, 30) // the other nodes now repeat the denials
		wantPassing(t, nodes, inline, 1, 30)
		wantPassing(t, nodes, windows, 1, 3)
		turnOff(t, nodes[0], "")
		var count uint64
		admitted := func(d policy.Decision, err error) {
			t.Helper()
			if count++; err != nil || !d.Allowed || !d.ShadowDenied || d.RetryAfter != 0 || d.Degraded {
				t.Errorf("decision %d: %+v, %v", count, d, err)
			}
		}
		for _, n := range nodes {
			for _, req := range []policy.Request{named, inline, windows} {
				admitted(n.Check(ctx, req))
				r := n.CheckBatch(ctx, []policy.Request{req})[0]
				admitted(r.Decision, r.Err)
				r = n.CheckTogether(ctx, []policy.Request{req, {Policy: "llm", Key: n.Name() + req.Policy}})[0]
				admitted(r.Decision, r.Err)
			}
			handle, _ := n.Handle("api")
			admitted(handle.Check(ctx, named))
			admitted(n.Check(ctx, policy.Request{Policy: "api", Key: "ann", ID: n.Name()}))
			wantPassing(t, nodes, policy.Request{Policy: "api", Key: "ann", ID: n.Name()}, 3, 3)
			wantPassing(t, nodes, policy.Request{Policy: "api", Key: "ann", CheckOnly: true}, 3, 3)
			for _, isCancelled := range []bool{false, true} {
				res, err := n.Reserve(ctx, policy.ReserveRequest{Request: named})
				admitted(res.Decision, err)
				if begun, err := nodes[0].Begin(ctx, res.ID); err != nil || !begun.Allowed {
					t.Errorf("begin: %+v, %v", begun, err)
				}
				if isCancelled {
					err = nodes[1].Cancel(ctx, res.ID)
				} else {
					_, err = nodes[1].Settle(ctx, res.ID, nil)
				}
				if err != nil {
					t.Error(err)
				}
			}
		}
		wantUsed(t, nodes[0], "api", "ann", 2, 2+3*6)

		o, err := nodes[2].Overview(ctx, "")
		if err != nil || len(o.Off) != 1 || o.Off[0].WouldDeny != count || o.Off[0].Reason != "incident 12" {
			t.Fatalf("%d would have been denied: %+v, %v", count, o.Off, err)
		}
		if !strings.HasPrefix(o.Fullness.Headline, "All limits are off until") || o.Fullness.Command != "drossel limits on" ||
			strings.Contains(o.Health.Detail, "normally") || strings.Contains(o.WithoutKeys().Fullness.Detail, "incident") {
			t.Errorf("%+v, %+v", o.Fullness, o.Health)
		}
		examined, err := nodes[0].Examine(ctx)
		if err != nil || len(examined[0].Facts.Gaps) == 0 || examined[0].Facts.Gaps[0].Fact != o.Off[0].String() {
			t.Errorf("doctor would not show it: %+v, %v", examined, err)
		}
		if s, err := nodes[1].Breakers(ctx, ""); err != nil || len(s.Breakers) != 0 {
			t.Errorf("the switch is listed as a breaker: %+v, %v", s, err)
		}

		turnOn(t, nodes[1], "")
		for _, req := range []policy.Request{named, inline, windows} {
			wantPassing(t, nodes, req, 0, 3)
		}
		var actions []string
		for _, r := range nodes[2].Audit(ctx, time.Time{}, 0).Records {
			if strings.HasPrefix(r.Action, "limits.") {
				actions = append(actions, r.Action+" "+r.Name+" "+r.Token+" "+r.Reason)
			}
		}
		if got := strings.Join(actions, ";"); !strings.Contains(got, "limits.off (all) olga incident 12") ||
			!strings.Contains(got, "limits.on (all)") {
			t.Errorf("the audit log has %q", got)
		}
	})
}

func TestLimitsOffNeitherBanNorDelay(t *testing.T) {
	explaining(t, offPolicies, func(t *testing.T, nodes []*Node) {
		n := nodes[0]
		banned, queued := policy.Request{Policy: "login", Key: "ann"}, policy.Request{Policy: "queued", Key: "ann"}
		wantPassing(t, nodes, banned, 1, 3)
		queued.MaxWait = policy.AnyWait
		wantPassing(t, nodes, queued, 1, 1)
		waited := make(chan policy.Decision)
		go func() { waited <- check(t, nodes[1], queued) }()
		time.Sleep(time.Second)
		turnOff(t, n, "")
		if d := <-waited; !d.Allowed || d.Waited > 2*time.Second {
			t.Errorf("a request that was waiting: %+v", d)
		}
		for _, req := range []policy.Request{
			banned, queued, {Policy: "login", Key: "bob"}, {Policy: "login"}, {Policy: "paced", Key: "ann"},
		} {
			wantPassing(t, nodes, req, 9, 9)
		}
		for _, n := range nodes {
			if res := reserve(t, n, policy.ReserveRequest{Request: policy.Request{Policy: "calls", Key: "ann"}}); !res.Allowed {
				t.Errorf("a slot: %+v", res)
			}
		}
		mixed := policy.Request{Policy: "mixed", Key: "ann", Costs: map[string]int64{"input_tokens": 5}, MaxWait: time.Hour}
		for i, n := range nodes {
			if d := check(t, n, mixed); !d.Allowed || d.Waited.Round(time.Second) != time.Duration(min(i, 1))*time.Second {
				t.Errorf("request %d should wait only for its tokens: %+v", i, d)
			}
		}
		wantPassing(t, nodes, policy.Request{Policy: "after", Key: "ann", Cost: 10}, 3, 3)
		wantPassing(t, nodes, policy.Request{Policy: "after", Key: "ann", CheckOnly: true}, 3, 3)
		wantUsed(t, n, "after", "ann", 0, 30)

		turnOn(t, n, "")
		time.Sleep(time.Minute)
		wantPassing(t, nodes, banned, 0, 1)
		wantPassing(t, nodes, policy.Request{Policy: "login", Key: "bob"}, 1, 1)
	})
}

func TestWhatStaysOnWhileLimitsAreOff(t *testing.T) {
	explaining(t, offPolicies, func(t *testing.T, nodes []*Node) {
		n := nodes[0]
		turnOff(t, n, "")
		stored := policy.KeyLimits{Policy: "api", Key: "eve", Text: `{"limits": [{"name": "rate", "rate": "0/s"}]}`}
		if err := n.SetLimits(ctx, []policy.KeyLimits{stored})[0].Err; err != nil {
			t.Fatal(err)
		}
		openBreakersAt(t, n, "paced")
		paused := rateInCode(t, "code", "1/h")
		wantPassing(t, nodes, paused, 3, 3)
		if _, err := n.Pause(ctx, paused, time.Minute); err != nil {
			t.Fatal(err)
		}
		if d := check(t, nodes[1], paused); d.Refusal != policy.Paused || d.RetryAfter > time.Minute {
			t.Errorf("a paused key: %+v", d)
		}
		for _, req := range []policy.Request{
			{Policy: "api", Key: "eve"}, {Policy: "api", Key: "mal"}, {Policy: "paced", Key: "ann"},
		} {
			wantPassing(t, nodes, req, 0, 3)
		}
		wantPassing(t, nodes, rateInCode(t, rules.TokenRates, "1/h"), 1, 3)

		needName := map[int]policy.Request{
			2: {Policy: "llm", Key: "ann", Costs: map[string]int64{"input_tokens": 5}}, // its rate of requests is off
			1: {Policy: "partner", Key: "ann"},
			3: rateInCode(t, "outgoing", "3/61400ms sliding"),
		}
		for fit, req := range needName {
			wantPassing(t, nodes, req, fit, 6)
			turnOff(t, nodes[2], req.Policy)
			wantPassing(t, nodes, req, 6, 6)
		}
		wantUsed(t, n, "llm", "ann", 1, 40)
		call := policy.ReserveRequest{Request: policy.Request{Policy: "backend"}, Begin: true}
		if first, second := reserve(t, n, call), reserve(t, n, call); !first.Allowed || second.Allowed {
			t.Errorf("protect without its name: %+v, %+v", first, second)
		}
		turnOff(t, n, "backend")
		if res := reserve(t, n, call); !res.Allowed || n.Stats().LimitsOff["backend"] != 1 {
			t.Errorf("protect with its name: %+v, %v", res, n.Stats().LimitsOff)
		}
	})
}

func TestLimitsOfZeroAreNeverOff(t *testing.T) {
	const policies = `policies:
  shop: {key: [user], limits: [{name: rate, rate: 1/h}], tiers: {unpaid: {limits: {rate: 0/s}}}}
  closed: {key: [user], limits: [{rate: 0/s, burst: 0}]}
`
	explaining(t, policies, func(t *testing.T, nodes []*Node) {
		unpaid := policy.Request{Policy: "shop", Key: "eve", Attributes: attributes{"tier": "unpaid"}}
		for _, name := range []string{"", "shop", "closed"} {
			turnOff(t, nodes[0], name)
			wantPassing(t, nodes, policy.Request{Policy: "shop", Key: "ann"}, 3, 3)
			for _, req := range []policy.Request{unpaid, {Policy: "closed", Key: "ann"}, rateInCode(t, "code", "0/s")} {
				wantPassing(t, nodes, req, 0, 3)
			}
		}
	})
}

func TestLimitInMoneyNeedsItsName(t *testing.T) {
	const policies = `prices: {default: {input_tokens: 1000000, output_tokens: 0}}
policies: {spend: {key: [user], limits: [{name: money, unit: price, quota: 2/month}]}}
`
	explaining(t, policies, func(t *testing.T, nodes []*Node) {
		call := policy.Request{Policy: "spend", Key: "ann", Costs: map[string]int64{"input_tokens": 1}}
		turnOff(t, nodes[0], "")
		wantPassing(t, nodes, call, 2, 4)
		turnOff(t, nodes[0], "spend")
		wantPassing(t, nodes, call, 4, 4)

		// A look shows what the quota has counted beyond its amount.
		d := check(t, nodes[1], policy.Request{Policy: "spend", Key: "ann", CheckOnly: true})
		if !d.Allowed || d.Limits == nil || len(*d.Limits) != 1 || (*d.Limits)[0].Used != "6" {
			t.Errorf("the look is %+v, with %+v", d, d.Limits)
		}
	})
}

func TestCallersAreStillIdentifiedWhileLimitsAreOff(t *testing.T) {
	const policies = `api_keys: {invalid: guesses, keys: []}
policies:
  guesses: {key: [ip], limits: [{rate: 1/h}]}
  prepaid: {key: [user], limits: [{name: rate, rate: 1/h}, {name: balance, credits: 2}]}
  balance: {key: [user], limits: [{credits: 2}]}
`
	synctest.Test(t, func(t *testing.T) {
		n := start(t, Config{Policies: set(t, policies), Store: new(keeper)})
		turnOff(t, n, "")
		turnOff(t, n, "prepaid")
		wantPassing(t, []*Node{n}, policy.Request{Policy: "prepaid", Key: "ann"}, 2, 5)
		guess := policy.Request{Policy: "prepaid", Attributes: attributes{"ip": "192.0.2.1", "api_key": "wrong"}}
		if first, second := check(t, n, guess), check(t, n, guess); first.DecidedBy != policy.InvalidAPIKey ||
			second.Allowed || second.Policy != "guesses" {
			t.Errorf("invalid API keys: %+v, %+v", first, second)
		}
		for name, want := range map[string]string{
			"guesses": "invalid API keys", "balance": "only credits", rules.TokenRates: "access tokens",
			"prepayd": "prepaid", "a\nb": "one line",
		} {
			if _, err := n.TurnLimitsOff(ctx, name, time.Time{}, ""); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%q: got %v, want %q", name, err, want)
			}
		}
	})
}

func TestLimitsOffKeepReplacesBlocksAndSuspensions(t *testing.T) {
	const policies = `customers: {attribute: tenant}
policies:
  general: {when: {route: "*"}, key: [tenant], limits: [{rate: 1/h}]}
  export: {when: {route: /export}, key: [tenant], limits: [{rate: 1/h}], replaces: [general]}
`
	synctest.Test(t, func(t *testing.T) {
		n := start(t, Config{Policies: set(t, policies)})
		from := func(tenant, ip string) policy.Request {
			return policy.Request{Attributes: attributes{"route": "/export", "tenant": tenant, "ip": ip}}
		}
		turnOff(t, n, "export")
		wantPassing(t, []*Node{n}, from("acme", "192.0.2.1"), 5, 5)
		wantUsed(t, n, "general", "acme", 0)

		turnOff(t, n, "")
		changeCustomer(t, n, policy.CustomerChange{ID: "late", Suspended: new(true)})
		if _, err := n.AddBlock(ctx, netip.MustParsePrefix("203.0.113.0/24"), time.Time{}, false); err != nil {
			t.Fatal(err)
		}
		suspended, blocked := check(t, n, from("late", "192.0.2.1")), check(t, n, from("acme", "203.0.113.7"))
		if suspended.DecidedBy != policy.Suspended || blocked.DecidedBy != policy.Blocked {
			t.Errorf("%+v, %+v", suspended, blocked)
		}
	})
}

func TestLimitsOffSurviveEditsAndEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := start(t, Config{Policies: set(t, "policies: {api: {key: [user], limits: [{name: r, rate: 1/d}]}}")})
		nodes, other := []*Node{n}, rateInCode(t, "code", "1/d")
		if _, err := n.TurnLimitsOff(ctx, "code", time.Time{}, ""); !errors.Is(err, policy.ErrUnknownPolicy) {
			t.Errorf("a name that no node has seen: %v", err)
		}
		turnOff(t, n, "api")
		setPolicies(t, n, "policies: {site: {formerly: api, key: [user], limits: [{name: r, rate: 2/d}]}}")
		renamed := policy.Request{Policy: "site", Key: "ann"}
		wantPassing(t, nodes, renamed, 5, 5)
		wantPassing(t, nodes, other, 1, 5)
		turnOn(t, n, "site")
		wantPassing(t, nodes, renamed, 0, 1)

		s, err := n.TurnLimitsOff(ctx, "", time.Time{}, "")
		if err != nil || time.Until(s.Off[0].ExpiresAt).Round(time.Second) != time.Hour {
			t.Errorf("without an end: %+v, %v", s, err)
		}
		if _, err := n.TurnLimitsOn(ctx, "site", ""); !errors.Is(err, policy.ErrInvalid) {
			t.Errorf("an exception from all: %v", err)
		}
		if _, err := n.TurnLimitsOff(ctx, "", time.Now().Add(2*time.Second), ""); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		wantPassing(t, nodes, other, 5, 5)
		time.Sleep(2 * time.Second)
		wantPassing(t, nodes, other, 0, 5)
		if s, err := n.TurnLimitsOn(ctx, "", ""); err != nil || !s.Unchanged || n.Stats().LimitsOff != nil {
			t.Errorf("after the end: %+v, %v", s, err)
		}
	})
}

// A breakerDisk is a Store that keeps breakers.
type breakerDisk struct {
	keeper
	all []Breaker
}

func (d *breakerDisk) Breakers() ([]Breaker, error) { return d.all, nil }

func (d *breakerDisk) KeepBreakers(all []Breaker) error {
	d.all = all
	return nil
}

func TestLimitsOffSurviveARestartAndNeedFinalizing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := new(breakerDisk)
		n := start(t, Config{Store: disk, Unfinalized: true})
		_, err := n.TurnLimitsOff(ctx, "", time.Time{}, "")
		if !errors.Is(err, policy.ErrInvalid) || !strings.Contains(err.Error(), "shadow: true") {
			t.Errorf("before finalizing: %v", err)
		}
		if _, err := n.TurnLimitsOn(ctx, "", ""); err != nil || disk.all != nil {
			t.Errorf("the last release would read %+v, %v", disk.all, err)
		}
		n.Close()
		n = start(t, Config{Store: disk})
		turnOff(t, n, "")
		n.Close()
		wantPassing(t, []*Node{start(t, Config{Store: disk})}, rateInCode(t, "code", "1/h"), 5, 5)
	})
}

func TestLimitsOffDoNotFailClosed(t *testing.T) {
	const policies = "policies: {api: {key: [user], on_unreachable: deny, limits: [{rate: 9/h}, {quota: 9/month}]}}"
	explaining(t, policies, func(t *testing.T, nodes []*Node) {
		turnOff(t, nodes[0], "")
		req := policy.Request{Policy: "api", Key: "ann"}
		var asked *Node
		for _, n := range nodes {
			if n.cl.View().Owns(locate(t, n, planOf(t, n, "api"), &req).Partition) {
				n.Close()
			} else {
				asked = n
			}
		}
		res := reserve(t, asked, policy.ReserveRequest{Request: req})
		if d := check(t, asked, req); !d.Allowed || !d.Degraded || !res.Allowed {
			t.Fatalf("%+v, %+v", d, res)
		}
		if begun, err := asked.Begin(ctx, res.ID); err != nil || !begun.Allowed {
			t.Errorf("begin: %+v, %v", begun, err)
		}
	})
}

func TestLimitsOffWithLeasesAndAllowances(t *testing.T) {
	machine.Sweep(t)
	const policies = "policies: {hot: {key: [user], limits: [{rate: 500/s}, {quota: 1500/month}]}}"
	explaining(t, policies, func(t *testing.T, nodes []*Node) {
		req, inline := policy.Request{Policy: "hot", Key: "ann"}, rateInCode(t, "code", "100/s")
		var admitted int64
		deciders := map[policy.DecidedBy]bool{}
		for i := range 4000 {
			if i == 1500 {
				turnOff(t, nodes[0], "")
				if _, alone := nodes[1].engine.Rules.Load().Sole(&req); alone {
					t.Error("clients would get leases, and deny without asking")
				}
			}
			d, other := check(t, nodes[i%3], req), check(t, nodes[i%3], inline)
			if i >= 1500 && (!d.Allowed || !other.Allowed) {
				t.Fatalf("check %d: %+v, %+v", i, d, other)
			}
			if deciders[d.DecidedBy], deciders[other.DecidedBy] = true, true; d.Allowed {
				admitted++
			}
			time.Sleep(time.Millisecond)
		}
		if !deciders[policy.Lease] || !deciders[policy.DenyLease] {
			t.Errorf("the load has only reached %v", deciders)
		}
		time.Sleep(10 * time.Second)
		wantUsed(t, nodes[0], "hot", "ann", 0, admitted)
	})
}

func TestOutgoingRatesAreRecognized(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := start(t, Config{})
		turnOff(t, n, "")
		for rate, isOutgoing := range map[string]bool{
			"1/1070ms sliding": true, "1/107ms sliding": true, "1/3601400ms sliding": true, "1/15999999us sliding": true,
			"1/1080ms paced": true, "1/61600ms paced": true,
			"1/s sliding": false, "1/min sliding": false, "1/16s sliding": false, "1/s paced": false, "1/1070ms": false,
		} {
			req := rateInCode(t, rate, rate)
			if req.NoWait = true; req.Limit.Algorithm == bucket.Pacer {
				req.Limit.Burst = 0
			}
			if check(t, n, req); check(t, n, req).Allowed == isOutgoing {
				t.Errorf("%s: want it to stay on: %t", rate, isOutgoing)
			}
		}
	})
}
