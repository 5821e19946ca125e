package node

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/peer/mem"
)

const banPolicies = `policies:
  login: {key: [user], block_for: 15m, limits: [{rate: 2/s}], tiers: {staff: {unlimited: true}}}
  hourly: {key: [user], block_for: 1m, limits: [{rate: 1/h}]}
  other: {key: [user], limits: [{rate: 100/d}]}
  trial: {key: [user], block_for: 15m, shadow: true, limits: [{rate: 2/s}]}
  calls: {key: [user], block_for: 15m, limits: {requests: 100/s, in_flight: 1}}
  queued: {key: [user], block_for: 15m, max_wait: 1500ms, limits: [{rate: 1/s}]}
  hot: {key: [user], block_for: 15m, limits: [{rate: 2000/s}]}
  after: {key: [user], cost: {after: true}, limits: [{rate: 100/d}], with: [login]}
`

func banOf(name string) policy.Request { return policy.Request{Policy: name, Key: "ann"} }

// exceed checks until the first denial, and returns it.
func exceed(t *testing.T, nodes []*Node, req policy.Request) policy.Decision {
	t.Helper()
	for i := range 5000 {
		if d := check(t, nodes[i%len(nodes)], req); !d.Allowed || d.ShadowDenied {
			return d
		}
	}
	t.Fatalf("%s denies nothing", req.Policy)
	return policy.Decision{}
}

func wantBan(t *testing.T, d policy.Decision, retry time.Duration) {
	t.Helper()
	if d.Allowed || d.Refusal != policy.Banned || d.RetryAfter != retry || d.Remaining != 0 || d.ResetAfter < retry {
		t.Errorf("got %+v, want a ban with a retry after %v", d, retry)
	}
}

func wantAdmitted(t *testing.T, d policy.Decision) {
	t.Helper()
	if !d.Allowed || d.ShadowDenied {
		t.Errorf("got %+v, want an admission", d)
	}
}

// sumStats adds up the counts of a policy.
func sumStats(nodes []*Node, name string) (sum PolicyStats) {
	for _, n := range nodes {
		for _, p := range n.Stats().Policies {
			if p.Policy == name {
				sum.Allowed, sum.Denied, sum.Lease = sum.Allowed+p.Allowed, sum.Denied+p.Denied, sum.Lease+p.Lease
				sum.ShadowAllowed, sum.ShadowDenied = sum.ShadowAllowed+p.ShadowAllowed, sum.ShadowDenied+p.ShadowDenied
				sum.Bans.Started += p.Bans.Started + p.ShadowBans.Started
				sum.Bans.Denied += p.Bans.Denied + p.ShadowBans.Denied
			}
		}
	}
	return sum
}

func TestBanDeniesOnAllPaths(t *testing.T) {
	explaining(t, banPolicies, func(t *testing.T, nodes []*Node) {
		req := banOf("login")
		wantBan(t, exceed(t, nodes, req), 15*time.Minute)
		time.Sleep(5 * time.Minute)
		var last policy.Decision
		count := uint64(0)
		denied := func(d policy.Decision, err error) {
			t.Helper()
			if wantBan(t, d, 10*time.Minute); err != nil {
				t.Error(err)
			}
			last, count = d, count+1
		}
		for _, n := range nodes {
			handle, _ := n.Handle("login")
			denied(handle.Check(ctx, req))
			denied(n.Wait(ctx, req))
			denied(n.Check(ctx, policy.Request{Policy: "login", Key: "ann", ID: "new"}))
			denied(n.Check(ctx, policy.Request{Policy: "login", Key: "ann", CheckOnly: true}))
			r := n.CheckBatch(ctx, []policy.Request{req})[0]
			denied(r.Decision, r.Err)
			both := n.CheckTogether(ctx, []policy.Request{req, banOf("other")})
			if denied(both[0].Decision, both[0].Err); both[1].Decision.Remaining != 100 {
				t.Errorf("the other key: %+v", both[1])
			}
			res, err := n.Reserve(ctx, policy.ReserveRequest{Request: req})
			denied(res.Decision, err)
			ok, err := n.Allow(ctx, "login", "ann")
			if count++; ok || err != nil {
				t.Errorf("Allow: %t, %v", ok, err)
			}
		}
		if s := sumStats(nodes, "login"); s.Allowed != 2 || s.Denied != count+1 || s.Bans != (BanStats{Started: 1, Denied: count}) {
			t.Errorf("after %d denials during the ban: %+v", count, s)
		}
		r, _ := why(t, nodes[0], last, "")
		for text, want := range map[string]string{
			r.Summary():     "ann had exceeded a limit of login, and was banned. It is admitted again from 2000-01-01 00:15:0",
			r.ForCustomer(): "we block requests for a while. You can retry from 2000-01-01 00:15:0",
		} {
			if !strings.Contains(text, want) {
				t.Errorf("%q lacks %q", text, want)
			}
		}
		o, err := nodes[1].Overview(ctx, "login")
		if err != nil || o.Limits[0].Banned != 1 || !o.Keys[0].Banned || !strings.HasSuffix(o.Limits[0].Text, "bans for 15min") {
			t.Errorf("the overview: %+v, %+v, %v", o.Limits, o.Keys, err)
		}
		wantAdmitted(t, check(t, nodes[0], policy.Request{Policy: "login", Key: "bob"}))
		time.Sleep(10*time.Minute - 1)
		wantBan(t, check(t, nodes[1], req), 1)
		time.Sleep(time.Nanosecond)
		wantAdmitted(t, check(t, nodes[2], req))
	})
}

func TestBanWaitsForTheLimitToo(t *testing.T) {
	explaining(t, banPolicies, func(t *testing.T, nodes []*Node) {
		wantBan(t, exceed(t, nodes, banOf("hourly")), time.Hour)
		time.Sleep(time.Second)
		wantBan(t, check(t, nodes[2], banOf("hourly")), time.Hour-time.Second)
	})
}

func TestConcurrentDenialsStartOneBan(t *testing.T) {
	explaining(t, banPolicies, func(t *testing.T, nodes []*Node) {
		var wg sync.WaitGroup
		for i := range 60 {
			wg.Go(func() { check(t, nodes[i%3], banOf("login")) })
		}
		wg.Wait()
		wantBan(t, check(t, nodes[0], banOf("login")), 15*time.Minute)
		if s := sumStats(nodes, "login"); s.Allowed != 2 || s.Bans.Started != 1 {
			t.Errorf("%+v", s)
		}
	})
}

func TestDenialsThatStartNoBan(t *testing.T) {
	explaining(t, banPolicies, func(t *testing.T, nodes []*Node) {
		n := nodes[0]
		if d := check(t, n, policy.Request{Policy: "login", Key: "ann", Cost: 3}); !d.Never {
			t.Errorf("%+v", d)
		}
		wantAdmitted(t, check(t, n, policy.Request{Policy: "login", Key: "ann", Cost: 2}))
		if d := check(t, n, policy.Request{Policy: "login", Key: "ann", CheckOnly: true}); d.Allowed {
			t.Errorf("%+v", d)
		}
		for i := range 2 {
			if res, err := n.Reserve(ctx, policy.ReserveRequest{Request: banOf("calls")}); err != nil || res.Allowed != (i == 0) {
				t.Errorf("%+v, %v", res, err)
			}
		}
		openBreakersAt(t, n, "login")
		check(t, n, banOf("login"))
		if login, calls := sumStats(nodes, "login"), sumStats(nodes, "calls"); login.Bans.Started+calls.Bans.Started != 0 {
			t.Errorf("%+v, %+v", login, calls)
		}
	})
}

func TestUnlimitedKeysAreNotBanned(t *testing.T) {
	explaining(t, banPolicies, func(t *testing.T, nodes []*Node) {
		exceed(t, nodes, banOf("login"))
		wantAdmitted(t, check(t, nodes[0], policy.Request{Policy: "login", Key: "ann", Attributes: attributes{"tier": "staff"}}))
		for _, text := range []string{"{limits: [{rate: 50/s}]}", "{unlimited: true}"} {
			if err := nodes[0].SetLimits(ctx, []policy.KeyLimits{{Policy: "login", Key: "ann", Text: text}})[0].Err; err != nil {
				t.Fatal(err)
			}
			for _, n := range nodes {
				res, err := n.Reserve(ctx, policy.ReserveRequest{Request: banOf("login")})
				d, unlimited := check(t, n, banOf("login")), strings.Contains(text, "unlimited")
				if err != nil || res.Allowed != unlimited || d.Allowed != unlimited || !unlimited && d.Limit != 50 {
					t.Errorf("with %s: %+v, %+v, %v", text, d, res, err)
				}
			}
		}
	})
}

func TestBanLetsPastUsageThrough(t *testing.T) {
	explaining(t, banPolicies, func(t *testing.T, nodes []*Node) {
		exceed(t, nodes, banOf("login"))
		for i, id := range []string{"", "once", "once"} {
			wantBan(t, check(t, nodes[i], policy.Request{Policy: "after", Key: "ann", Cost: 1, ID: id}), 15*time.Minute)
		}
		u, err := nodes[0].Usage(ctx, banOf("after"))
		if err != nil || u.Limits[0].Used != "2" {
			t.Errorf("%+v, %v", u, err)
		}
	})
}

func TestShadowBan(t *testing.T) {
	machine.Sweep(t)
	explaining(t, banPolicies, func(t *testing.T, nodes []*Node) {
		exceed(t, nodes, banOf("trial"))
		time.Sleep(15*time.Minute - 1)
		for _, n := range nodes {
			res, err := n.Reserve(ctx, policy.ReserveRequest{Request: banOf("trial")})
			if d := check(t, n, banOf("trial")); !d.Allowed || !d.ShadowDenied || d.Refusal != 0 || d.RetryAfter != 0 ||
				err != nil || !res.Allowed || !res.ShadowDenied || res.Refusal != 0 {
				t.Errorf("%+v, %+v, %v", d, res, err)
			}
		}
		time.Sleep(time.Nanosecond)
		wantAdmitted(t, check(t, nodes[0], policy.Request{Policy: "trial", Key: "ann", Cost: 2})) // nothing was consumed
		if s := sumStats(nodes, "trial"); s.Denied != 0 || s.ShadowAllowed != 3 || s.ShadowDenied != 7 ||
			s.Bans != (BanStats{Started: 1, Denied: 6}) {
			t.Errorf("%+v", s)
		}
	})
}

func TestBanWithAQueue(t *testing.T) {
	explaining(t, banPolicies, func(t *testing.T, nodes []*Node) {
		wait := func(n *Node) policy.Decision {
			d, err := n.Wait(ctx, banOf("queued"))
			if err != nil {
				t.Error(err)
			}
			return d
		}
		wantAdmitted(t, wait(nodes[0]))
		var wg sync.WaitGroup
		wg.Go(func() { wantAdmitted(t, wait(nodes[1])) }) // it waits already when the ban starts
		synctest.Wait()
		d := wait(nodes[2])
		wantBan(t, d, 15*time.Minute)
		wg.Wait()
		before := time.Now()
		if d := wait(nodes[0]); d.Refusal != policy.Banned || time.Since(before) != 0 {
			t.Errorf("after %v: %+v", time.Since(before), d)
		}
	})
}

// A busy key keeps its leases, is banned everywhere within 100 ms, and then costs its owner little.
func TestBanOfALeasedKey(t *testing.T) {
	explaining(t, banPolicies, func(t *testing.T, nodes []*Node) {
		// load makes 900 checks a second, and returns how many were admitted and forwarded.
		load := func(d time.Duration) (admitted int, forwarded uint64) {
			for _, n := range nodes {
				forwarded -= n.Stats().Served
			}
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Second / 300) {
				for _, n := range nodes {
					if check(t, n, banOf("hot")).Allowed {
						admitted++
					}
				}
			}
			for _, n := range nodes {
				forwarded += n.Stats().Served
			}
			return admitted, forwarded
		}
		load(time.Second)
		if admitted, forwarded := load(time.Second); admitted < 900 || forwarded > 40 {
			t.Errorf("below the limit: %d admitted, %d forwarded", admitted, forwarded)
		}
		if d := exceed(t, nodes[:1], banOf("hot")); d.Refusal == policy.Banned {
			t.Errorf("banned although other nodes have leased tokens left: %+v", d)
		}
		time.Sleep(500 * time.Millisecond) // the leases are recalled, and the deny lease ends
		wantBan(t, exceed(t, nodes[:1], banOf("hot")), 15*time.Minute)
		load(100 * time.Millisecond)
		if admitted, forwarded := load(time.Second); admitted > 0 || forwarded > 50 {
			t.Errorf("during the ban: %d admitted, %d forwarded", admitted, forwarded)
		}
	})
}

func TestBanWithoutItsOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const deadline = 100 * time.Millisecond
		set, err := policy.Parse("test.yaml", []byte("version: 1\n"+banPolicies))
		if err != nil {
			t.Fatal(err)
		}
		network := new(mem.Network)
		nodes := startCluster(t, network, 2, func(_ int, c *Config) { c.Policies, c.Deadline = set, deadline })
		var remote []policy.Request
		for i := 0; len(remote) < 2; i++ {
			if req := (policy.Request{Policy: "login", Key: fmt.Sprint(i)}); check(t, nodes[0], req).Node == "n2" {
				remote = append(remote, req)
			}
		}
		exceed(t, nodes[:1], remote[0])
		network.Cut("n1", "n2")
		before := time.Now()
		d := check(t, nodes[0], remote[0])
		if took := time.Since(before); !d.Degraded || d.Refusal != policy.Banned || took > deadline+2*time.Millisecond {
			t.Errorf("a known ban, after %v: %+v", took, d)
		}
		before = time.Now()
		d = check(t, nodes[0], remote[1])
		if took := time.Since(before); !d.Degraded || !d.Allowed || took > deadline+2*time.Millisecond {
			t.Errorf("another key, after %v: %+v", took, d)
		}
		if d := exceed(t, nodes[:1], remote[1]); !d.Degraded || d.Refusal != 0 {
			t.Errorf("the fallback's denial: %+v", d)
		}
		network.Heal("n1", "n2")
		time.Sleep(time.Minute)
		wantAdmitted(t, check(t, nodes[0], remote[1]))
	})
}

func TestStrictBans(t *testing.T) {
	machine.Heavy(t)
	machine.SkipRace(t) // most of it is simulated idle time
	for _, options := range []string{"{}", "{prefetch: 2}", "{shards: 2}", "{store: approximate}"} {
		synctest.Test(t, func(t *testing.T) {
			nodes, _ := strictClusterOf(t, 3, `version: 1
policies:
  login: {key: [user], block_for: 15m, consistency: strict, strict: `+options+`, limits: [{quota: 4/min}]}
  trial: {key: [user], block_for: 15m, consistency: strict, shadow: true, limits: [{quota: 4/min}]}`)
			wantBan(t, exceed(t, nodes, banOf("login")), 15*time.Minute)
			exceed(t, nodes, banOf("trial"))
			time.Sleep(5 * time.Minute)
			for _, n := range nodes {
				d := check(t, n, banOf("login"))
				d.RetryAfter, d.ResetAfter = d.RetryAfter.Round(time.Second), d.ResetAfter.Round(time.Second) // the store takes time
				wantBan(t, d, 10*time.Minute)
				if d := check(t, n, banOf("trial")); !d.Allowed || !d.ShadowDenied {
					t.Errorf("%+v", d)
				}
			}
			time.Sleep(10 * time.Minute)
			wantAdmitted(t, check(t, nodes[0], banOf("login")))
			wantAdmitted(t, check(t, nodes[0], banOf("trial")))
		})
	}
}

func TestResetAndForgetKeyLiftBans(t *testing.T) {
	lifts := map[string]func(n *Node, name string) error{
		"reset": func(n *Node, name string) error {
			_, err := n.Reset(ctx, policy.ResetRequest{Policy: name, Key: "ann"})
			return err
		},
		"reset of another limit": func(n *Node, name string) error {
			_, err := n.Reset(ctx, policy.ResetRequest{Policy: name, Key: "ann", Name: "day"})
			return err
		},
		"forget-key": func(n *Node, name string) error {
			_, err := n.ForgetKey(ctx, KeyToForget{Policy: name, Parts: []string{"ann"}})
			return err
		},
	}
	const limits = "key: [user], block_for: 15m, limits: [{name: second, rate: 2/s}, {name: day, rate: 90/d}]"
	for how, lift := range lifts {
		t.Run(how, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nodes, _ := strictClusterOf(t, 3, "version: 1\npolicies: {owned: {"+limits+"}, strict: {consistency: strict, "+
					limits+"}, trial: {shadow: true, "+limits+"}}")
				for _, name := range []string{"owned", "strict", "trial"} {
					exceed(t, nodes, banOf(name))
					time.Sleep(2 * time.Second)
					for i := range 120 { // so many that all nodes cache the ban
						if d := check(t, nodes[i%3], banOf(name)); d.Allowed && !d.ShadowDenied {
							t.Fatalf("%s is not banned: %+v", name, d)
						}
					}
					if err := lift(nodes[0], name); err != nil {
						t.Fatal(err)
					}
					for _, n := range nodes {
						wantAdmitted(t, check(t, n, policy.Request{Policy: name, Key: "ann", CheckOnly: true}))
					}
				}
			})
		})
	}
}
