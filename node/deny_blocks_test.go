package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/settings/blocks"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/peer/mem"
)

const blockPolicies = `attributes: {client: {ipv4: 24, ipv6: 64}, visitor: {ipv4: 32, hash: true}}
exempt: [{route: /healthz}]
policies:
  web: {when: {route: /web}, key: [ip], limits: [{quota: 100/day}]}
  user: {when: {route: /user}, key: [user], limits: [{quota: 100/day}]}
  pair: {when: {route: /pair}, key: [user, ip], limits: [{quota: 100/day}]}
  masked: {when: {route: /masked}, key: [client], limits: [{quota: 100/day}]}
  hashed: {when: {route: /hashed}, key: [visitor], limits: [{quota: 100/day}]}
  trial: {when: {route: /trial}, key: [ip], shadow: true, limits: [{quota: 100/day}]}
  free: {when: {route: /free}, key: [ip], unlimited: true}
  hot: {when: {route: /hot}, key: [], limits: [{rate: 1M/s}]}
  slow: {when: {route: /slow}, key: [ip], limits: [{rate: 6/min, burst: 1}], max_wait: 1m}
  after: {when: {route: /after}, key: [ip], cost: {after: true}, limits: [{quota: 100/day}]}
`

const abuser = "203.0.113.7"

var inlineRate = &bucket.Limit{Count: 1, Per: time.Second, Burst: 9}

// blockAt blocks a network, permanently if lasts is 0.
func blockAt(t *testing.T, n *Node, network string, lasts time.Duration) {
	t.Helper()
	var until time.Time
	if lasts != 0 {
		until = time.Now().Add(lasts)
	}
	asOlga := access.WithWho(ctx, access.Who{Token: "olga", Reason: "scraping"})
	if s, err := n.AddBlock(asOlga, netip.MustParsePrefix(network), until, false); err != nil || s.Missing != nil {
		t.Fatalf("%+v, %v", s, err)
	}
}

func isBlocked(d policy.Decision) bool {
	return !d.Allowed && d.DecidedBy == policy.Blocked && d.RetryAfter > 0 && d.Node != ""
}

func TestBlockDeniesOnAllPaths(t *testing.T) {
	explaining(t, blockPolicies, func(t *testing.T, nodes []*Node) {
		n := nodes[1]
		blockAt(t, nodes[0], "203.0.113.0/24", 0)
		var count uint64
		for _, req := range []policy.Request{
			{Policy: "web", Key: abuser},
			{Policy: "web", Key: "::ffff:" + abuser},
			{Policy: "web", Key: abuser, CheckOnly: true},
			{Policy: "user", Key: abuser},
			{Policy: "user", Key: "ann", Attributes: attributes{"ip": abuser}},
			{Policy: "pair", Parts: []string{"ann", abuser}},
			{Policy: "masked", Key: "203.0.113.0/24"},
			{Policy: "hashed", Key: abuser},
			{Policy: "after", Key: abuser, Phase: policy.Admission},
			{Policy: "code", Key: abuser, Limit: inlineRate},
			{Policy: "code", Key: abuser, Limit: inlineRate, Longer: []bucket.Limit{{Count: 99, Per: time.Hour, Burst: 99}}},
			{Attributes: attributes{"route": "/web", "ip": abuser + ":443"}},
			{Attributes: attributes{"route": "/masked", "client": abuser}},
			{Attributes: attributes{"route": "/hashed", "visitor": abuser}},
			{Attributes: attributes{"route": "/trial", "ip": abuser}},
			{Attributes: attributes{"route": "/free", "ip": abuser}},
			{Attributes: attributes{"route": "/slow", "ip": abuser}, MaxWait: time.Minute},
			{Attributes: attributes{"route": "/no-policy", "ip": abuser}},
			{Attributes: attributes{"masked_remote_address": "203.0.113.0/25"}, SkipMissing: true},
		} {
			denied := func(d policy.Decision, err error) {
				t.Helper()
				if count++; err != nil || !isBlocked(d) || d.RetryAfter != time.Hour || d.Denial.String() == "" {
					t.Errorf("%+v: %+v, %v", req, d, err)
				}
			}
			denied(n.Check(ctx, req))
			denied(n.Wait(ctx, req))
			r := n.CheckBatch(ctx, []policy.Request{req})[0]
			denied(r.Decision, r.Err)
			r = n.CheckTogether(ctx, []policy.Request{req, {Policy: "user", Key: "ann"}})[0]
			denied(r.Decision, r.Err)
			if req.Limit != nil || req.CheckOnly {
				continue
			}
			if handle, err := n.Handle(req.Policy); err == nil {
				denied(handle.Check(ctx, req))
			}
			res, err := n.Reserve(ctx, policy.ReserveRequest{Request: req})
			denied(res.Decision, err)
			req.ID = "once"
			denied(n.Check(ctx, req))
		}
		if ok, err := n.Allow(ctx, "web", abuser); ok || err != nil {
			t.Errorf("Allow: %v, %v", ok, err)
		}
		if s := n.Stats(); s.Blocked != count+1 || s.Blocks != 1 {
			t.Errorf("%d denials are counted as %d, by %d blocks", count+1, s.Blocked, s.Blocks)
		}
		if _, err := nodes[2].RemoveBlock(ctx, netip.MustParsePrefix("203.0.113.9/24")); err != nil || n.engine.Rules.Load().HasBlocks() {
			t.Fatalf("the short path is not back: %v", err)
		}
		for name, key := range map[string]string{"web": abuser, "user": "ann"} {
			if d := check(t, n, policy.Request{Policy: name, Key: key}); d.Remaining != 99 {
				t.Errorf("blocked checks were charged to %s: %+v", name, d)
			}
		}
	})
}

func TestRequestsThatABlockLetsPass(t *testing.T) {
	explaining(t, blockPolicies, func(t *testing.T, nodes []*Node) {
		n := nodes[0]
		res, err := n.Reserve(ctx, policy.ReserveRequest{Request: policy.Request{Policy: "web", Key: abuser}, Begin: true})
		if err != nil {
			t.Fatal(err)
		}
		blockAt(t, n, abuser+"/32", 0)
		blockAt(t, n, "2001:db8::1/128", 0)
		if _, err := n.Settle(ctx, res.ID, nil); err != nil {
			t.Error(err)
		}
		for passes, reqs := range map[bool][]policy.Request{
			true: {
				{Policy: "web", Key: "203.0.113.8"},
				{Policy: "web", Key: abuser, Refund: true},
				{Policy: "after", Key: abuser},
				{Attributes: attributes{"route": "/after", "ip": abuser}, Cost: 2},
				{Attributes: attributes{"route": "/after", "ip": abuser}, Phase: policy.Completion},
				{Attributes: attributes{"route": "/healthz", "ip": abuser}},
				{Policy: "web", Key: abuser, Attributes: attributes{"route": "/healthz"}},
				{Attributes: attributes{"route": "/user", "user": "ann", "undeclared": abuser}},
				{Policy: "code", Key: "user:" + abuser, Limit: inlineRate},
				{Policy: "masked", Key: "203.0.113.0/24"},
				{Policy: "code", Key: "2001:db8::/48", Limit: inlineRate},
				{Policy: "web", Key: "2001:db8::/64", Attributes: attributes{"ip": "2001:db8::2"}},
			},
			false: {
				{Policy: "code", Key: "2001:db8::/64", Limit: inlineRate},
				{Policy: "web", Key: "2001:db8::/64", Attributes: attributes{"ip": "2001:db8::1"}},
				{Policy: "web", Key: abuser, Attributes: attributes{"ip": "192.0.2.1"}},
				{Policy: "after", Key: abuser, CheckOnly: true},
			},
		} {
			for _, req := range reqs {
				if d := check(t, n, req); d.Allowed != passes || isBlocked(d) == passes {
					t.Errorf("%+v: %+v", req, d)
				}
			}
		}
	})
}

func TestBlockAndAPIKeys(t *testing.T) {
	for exempt, want := range map[string]map[string]policy.DecidedBy{
		"{route: /healthz}": {"monitor-key": policy.Blocked, "ann-key": policy.Blocked, "guess": policy.Blocked},
		"{user: monitor}":   {"monitor-key": policy.Exempt, "ann-key": policy.Blocked, "guess": policy.InvalidAPIKey},
	} {
		text := fmt.Sprintf(`exempt: [%s]
api_keys: {attribute: api_key, keys: [{hash: %q, user: monitor}, {hash: %q, user: ann}]}
policies: {api: {key: [user], limits: [{rate: 9/s}]}}`, exempt, policy.HashKey("monitor-key"), policy.HashKey("ann-key"))
		explaining(t, text, func(t *testing.T, nodes []*Node) {
			blockAt(t, nodes[0], abuser+"/32", 0)
			for key, by := range want {
				req := policy.Request{Attributes: attributes{"ip": abuser, "api_key": key, "user": "monitor"}}
				if d := check(t, nodes[1], req); d.DecidedBy != by {
					t.Errorf("exempt %s, %s: %+v, want %v", exempt, key, d, by)
				}
			}
		})
	}
}

func TestBlockStopsLocalDecisionsAndQueues(t *testing.T) {
	explaining(t, blockPolicies, func(t *testing.T, nodes []*Node) {
		hot := policy.Request{Attributes: attributes{"route": "/hot", "ip": abuser}}
		leased := 0
		for i := range 3000 {
			time.Sleep(time.Millisecond)
			if check(t, nodes[i%3], hot).DecidedBy == policy.Lease {
				leased++
			}
		}
		if leased == 0 {
			t.Fatal("no node decides with a lease")
		}
		slow := policy.Request{Policy: "slow", Key: abuser, MaxWait: time.Minute}
		check(t, nodes[1], slow)
		queued := make(chan policy.Decision)
		go func() { queued <- check(t, nodes[1], slow) }()
		synctest.Wait()
		blockAt(t, nodes[0], abuser+"/32", 0)
		for _, n := range nodes {
			if d := check(t, n, hot); !isBlocked(d) {
				t.Errorf("%s: %+v", n.Name(), d)
			}
		}
		if d := <-queued; !isBlocked(d) {
			t.Errorf("a queued request: %+v", d)
		} else if r, text := why(t, nodes[2], d, ""); !strings.HasPrefix(r.Block, abuser) {
			t.Error(text)
		}
		nodes[0].Close()
		nodes[2].Close()
		if d := check(t, nodes[1], hot); !isBlocked(d) {
			t.Errorf("without other nodes: %+v", d)
		}
	})
}

func TestBlockExpiresAndIsAudited(t *testing.T) {
	explaining(t, blockPolicies, func(t *testing.T, nodes []*Node) {
		req := policy.Request{Policy: "web", Key: abuser}
		blockAt(t, nodes[0], "203.0.113.0/24", 0)
		time.Sleep(time.Second)
		asOlga := access.WithWho(ctx, access.Who{Token: "olga", Reason: "scraping"})
		if _, err := nodes[1].AddBlock(asOlga, netip.MustParsePrefix("203.0.113.0/24"), time.Now().Add(90*time.Second), true); err != nil {
			t.Fatal(err)
		}
		blockAt(t, nodes[1], abuser+"/32", time.Minute)
		time.Sleep(89 * time.Second)
		if d := check(t, nodes[2], req); !isBlocked(d) || d.RetryAfter != time.Second {
			t.Errorf("%+v", d)
		}
		time.Sleep(time.Second)
		for _, n := range nodes {
			if s, _ := n.Blocks(ctx, netip.Prefix{}); !check(t, n, req).Allowed || len(s.Blocks) > 0 {
				t.Errorf("%s still has %v", n.Name(), s.Blocks)
			}
		}
		time.Sleep(2 * time.Second)
		if nodes[2].engine.Rules.Load().HasBlocks() {
			t.Error("checks still look for blocks")
		}
		var records []string
		for _, r := range nodes[2].Audit(ctx, time.Time{}, 0).Records {
			if r.Action == "block.add" && r.Name == "203.0.113.0/24" && r.Token == "olga" && r.Reason == "scraping" {
				records = append(records, r.Before+" > "+r.After)
			}
		}
		if len(records) != 2 || records[0] != " > blocked" || !strings.HasPrefix(records[1], "blocked > blocked until ") {
			t.Errorf("%q", records)
		}
	})
}

func TestBlockIsExplained(t *testing.T) {
	explaining(t, blockPolicies, func(t *testing.T, nodes []*Node) {
		blockAt(t, nodes[0], "203.0.113.0/24", time.Hour)
		var d policy.Decision
		for range 20 {
			time.Sleep(time.Second)
			d = check(t, nodes[1], policy.Request{Attributes: attributes{"ip": abuser, "tenant": "acme"}})
		}
		r, text := why(t, nodes[2], d, "")
		if !strings.HasPrefix(r.Block, "203.0.113.0/24, since") || !strings.HasSuffix(r.Block, ": scraping") || r.Key != abuser {
			t.Error(text)
		}
		if id, err := nodes[0].LatestDenial(ctx, abuser); id != d.Denial {
			t.Errorf("the latest denial is %v, %v", id, err)
		}
		if _, err := nodes[0].Why(ctx, d.Denial, "acme"); !errors.Is(err, ErrUnknownDenial) {
			t.Errorf("a tenant gets %v", err)
		}
		o, err := nodes[2].Overview(ctx, "")
		if err != nil || !strings.Contains(o.Fullness.Headline, "by blocks, such as that of 203.0.113.0/24") {
			t.Fatalf("%+v, %v", o, err)
		}
		hidden := check(t, nodes[1], policy.Request{Policy: "hashed", Key: "203.0.113.8"})
		if _, text := why(t, nodes[2], hidden, ""); strings.Contains(text, "203.0.113.8") {
			t.Errorf("a secret address is shown: %s", text)
		}
		public, _ := json.Marshal([]any{d, r.ForCustomer(), r.WithoutKeys(), o.WithoutKeys()})
		if text := string(public); strings.Contains(text, "scraping") || strings.Contains(text, "203.0.113") {
			t.Error(text)
		}
	})
}

func TestBlocksThatAreRefused(t *testing.T) {
	machine.Sweep(t)
	n := start(t, Config{Policies: policies(t)})
	refused := func(err error, want string) {
		t.Helper()
		if !errors.Is(err, policy.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
	for _, text := range []string{"0.0.0.0/0", "128.0.0.0/1", "10.0.0.0/7", "::/0", "2000::/3", "::ffff:0:0/96", "10.1.2.3/32", "::1/128"} {
		_, err := n.AddBlock(ctx, netip.MustParsePrefix(text), time.Time{}, false)
		refused(err, "--force")
	}
	office := netip.MustParsePrefix("203.0.113.0/24")
	_, err := n.AddBlock(ctx, netip.Prefix{}, time.Time{}, true)
	refused(err, "want a network")
	_, err = n.AddBlock(ctx, office, time.Unix(1, 0), false)
	refused(err, "in the past")
	_, err = n.AddBlock(access.WithWho(ctx, access.Who{Reason: "a\x1b[2J"}), office, time.Time{}, false)
	refused(err, "one line")

	if _, err := n.AddBlock(ctx, netip.MustParsePrefix("0.0.0.0/0"), time.Time{}, true); err != nil {
		t.Fatal(err)
	}
	if _, err := n.RemoveBlock(ctx, office); !errors.Is(err, ErrNotBlocked) || !strings.Contains(err.Error(), "0.0.0.0/0") {
		t.Error(err)
	}
	for i := range blocks.Max - 1 {
		blockAt(t, n, fmt.Sprintf("198.18.%d.%d/32", i/256, i%256), 0)
	}
	_, err = n.AddBlock(ctx, office, time.Time{}, false)
	refused(err, "20000 blocks, which is the maximum")
	blockAt(t, n, "198.18.0.1/32", 0) // it only replaces one
}

func TestBlocksAllocateNothingInChecks(t *testing.T) {
	n := start(t, Config{Policies: set(t, "policies: {api: {key: [ip], limits: [{rate: 1000M/s}]}}")})
	blockAt(t, n, "203.0.113.0/24", 0)
	for _, req := range []policy.Request{
		{Policy: "api", Key: "ann"}, {Policy: "api", Key: "2001:db8::/64"}, {Policy: "api", Attributes: attributes{"ip": "192.0.2.1"}},
	} {
		if allocs := testing.AllocsPerRun(100, func() { n.Check(ctx, req) }); allocs != 0 {
			t.Errorf("%+v: %v allocations", req, allocs)
		}
	}
}

func TestNodeCatchesUpWithAMissedBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := startCluster(t, new(mem.Network), 3, nil)
		b := Block{Network: netip.MustParsePrefix("203.0.113.0/24"), Time: time.Now()}
		for _, remove := range []bool{false, true} {
			nodes[0].blocks.Change(ctx, b, remove, nil)
			time.Sleep(time.Minute)
			for _, n := range nodes {
				if (n.blocks.Of(b.Network) == nil) != remove {
					t.Errorf("remove %v: %s has %v", remove, n.Name(), n.blocks.Records())
				}
			}
		}
	})
}

func TestNodeCatchesUpWithBlockList(t *testing.T) {
	explaining(t, blockPolicies, func(t *testing.T, nodes []*Node) {
		nodes[0].blocks.Lists.Replace(ctx, blocks.List{Name: "drop", Time: time.Now()}, prefixes(abuser+"/32"), nil)
		time.Sleep(30 * time.Second)
		if d := check(t, nodes[2], policy.Request{Policy: "web", Key: abuser}); !isBlocked(d) {
			t.Errorf("%+v", d)
		}
	})
}
