package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

const linkPolicies = `
version: 1
api_keys: {}
policies:
  keyed:  {key: [user], limits: [{rate: 1000/s}]}
  plan:   {key: [k], limits: [{quota: 300/month}], pausable: true}
  pair:   {key: [k], limits: [{quota: 300/month}], with: [small]}
  small:  {key: [s], limits: [{quota: 10/month}]}
  hot:    {key: [k], limits: [{quota: 100000/month}]}
  queued: {key: [k], limits: [{rate: 10/s, burst: 1}], max_wait: 1s}
`

// A linkTest has a node that cannot reach one of the owners.
type linkTest struct {
	*largeRun
	t                  *testing.T
	from, owner, third *instance
	used               int // keys so far
}

// withLink runs a scenario in a fleet with one guest. The link starts at that guest, or at a member.
func withLink(t *testing.T, seats int, atGuest bool, scenario func(*linkTest)) {
	synctest.Test(t, func(t *testing.T) {
		r := newLargeRun(t, machine.Seed(t), seats+1, func(c *node.Config) {
			c.MaxOwners = seats
			c.Ring.Partitions = 31
		})
		time.Sleep(5 * time.Second) // connections linger
		owners, guests := r.roles()
		l := &linkTest{largeRun: r, t: t, from: owners[0], owner: owners[1], third: owners[2]}
		if atGuest {
			l.from = guests[0]
		}
		if _, err := l.third.Apply(t.Context(), "limits", linkPolicies); err != nil {
			t.Fatal(err)
		}
		scenario(l)
	})
}

func (l *linkTest) drop(from, to *instance) { l.network.Cut(from.addr.String(), to.addr.String()) }

func (l *linkTest) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

// want checks a request, which no fallback may decide.
func (l *linkTest) want(at *instance, req policy.Request, allowed bool) policy.Decision {
	l.t.Helper()
	d, err := at.Check(l.t.Context(), req)
	if err != nil || d.Degraded || d.Allowed != allowed {
		l.t.Fatalf("%+v at %s: %+v, %v; want allowed %v", req, at.name, d, err, allowed)
	}
	return d
}

func (l *linkTest) wantLeft(req policy.Request, left int64) {
	l.t.Helper()
	req.Cost = 1
	req.CheckOnly = true
	if d := l.want(l.owner, req, true); d.Remaining != left {
		l.t.Fatalf("%+v: %d left, want %d", req, d.Remaining, left)
	}
}

// behind returns a request for a new key of the owner.
func (l *linkTest) behind(name string) policy.Request {
	for {
		l.used++
		req := policy.Request{Policy: name, Key: fmt.Sprint(l.used), CheckOnly: true}
		if l.want(l.owner, req, true).Node == l.owner.name {
			req.CheckOnly = false
			return req
		}
	}
}

// notice uses the link for as long as the manual allows for finding a detour.
func (l *linkTest) notice(req policy.Request) {
	for began := time.Now(); time.Since(began) < 2500*ms; time.Sleep(50 * ms) {
		_, _ = l.from.Usage(l.t.Context(), req)
	}
}

// wantAPIKeys creates, looks up and revokes keys of all owners, at both ends of the link.
func (l *linkTest) wantAPIKeys() {
	ends := []*instance{l.from, l.owner}
	l.used++
	for _, user := range []string{"ann", ""} { // an empty user revokes the key
		var reqs []policy.Request
		for i := range 24 {
			secret := fmt.Sprint("key-", l.used, "-", i)
			key := policy.APIKey{Hash: policy.HashKey(secret), User: user}
			at := []*instance{l.from, l.owner, l.third}[i%3]
			l.must(at.SetAPIKeys(l.t.Context(), []policy.APIKey{key})[0].Err)
			reqs = append(reqs, policy.Request{Policy: "keyed", Attributes: map[string]string{"api_key": secret}})
		}
		time.Sleep(950 * ms)
		for _, req := range reqs {
			for _, at := range ends {
				l.want(at, req, user != "")
			}
		}
	}
}

func (l *linkTest) wantChanges() {
	ctx, req := l.t.Context(), l.behind("plan")
	req.Cost = 300
	l.want(l.from, req, true)
	l.want(l.from, req, false)
	_, err := l.from.Reset(ctx, policy.ResetRequest{Policy: req.Policy, Key: req.Key})
	l.must(err)
	l.wantLeft(req, 300)
	override := policy.KeyLimits{Policy: req.Policy, Key: req.Key, Text: `{"limits":[{"quota":"500/month"}]}`}
	l.must(l.from.SetLimits(ctx, []policy.KeyLimits{override})[0].Err)
	l.wantLeft(req, 500)
	_, err = l.from.Pause(ctx, req, time.Minute)
	l.must(err)
	l.want(l.owner, req, false)
}

// wantReleasedHolds has one of two keys deny each request, which must cost the other nothing.
func (l *linkTest) wantReleasedHolds() {
	for range 8 {
		small := l.behind("small")
		pair := policy.Request{Policy: "pair", Key: small.Key, Attributes: map[string]string{"s": small.Key}, Cost: 10}
		l.want(l.from, pair, true)
		l.want(l.from, pair, false)
		time.Sleep(time.Second)
		u, err := l.from.Usage(l.t.Context(), pair)
		if err != nil || u.Limits[0].Used != "10" {
			l.t.Fatalf("%+v, %v; want 10 used", u, err)
		}
	}
}

func (l *linkTest) wantQueue() {
	req := l.behind("queued")
	began := time.Now()
	for range 5 {
		if d, err := l.from.Wait(l.t.Context(), req); err != nil || !d.Allowed || d.Degraded {
			l.t.Fatalf("%+v, %v", d, err)
		}
	}
	if took := time.Since(began); took < 400*ms {
		l.t.Fatalf("five requests at 10/s took %v", took)
	}
}

// heat checks a key for d, so often that it is leased. It returns the number of checks.
func (l *linkTest) heat(req policy.Request, d time.Duration) (checks int64) {
	var last policy.Decision
	for began := time.Now(); time.Since(began) < d; time.Sleep(2 * ms) {
		last = l.want(l.from, req, true)
		checks++
	}
	if last.DecidedBy != policy.Lease {
		l.t.Fatalf("the key is not leased: %+v", last)
	}
	return checks
}

// wantRecall lowers the limit of a leased key, which the holder must learn at once.
func (l *linkTest) wantRecall() {
	req := l.behind("hot")
	l.heat(req, 2*time.Second)
	override := policy.KeyLimits{Policy: req.Policy, Key: req.Key, Text: `{"limits":[{"quota":"1/month"}]}`}
	l.must(l.third.SetLimits(l.t.Context(), []policy.KeyLimits{override})[0].Err)
	time.Sleep(10 * ms)
	l.want(l.from, req, false)
}

// reported returns what a third node shows about the start of the link.
func (l *linkTest) reported() string {
	all := l.third.Members(l.t.Context())
	return all[slices.IndexFunc(all, func(m node.MemberStatus) bool { return m.ID == l.from.name })].Status.Waits
}

func TestBrokenLink(t *testing.T) {
	machine.Sweep(t)
	for name, c := range map[string]struct{ atGuest, out, in bool }{
		"member":           {false, true, true},
		"member, outbound": {false, true, false},
		"guest":            {true, true, true},
		"guest, inbound":   {true, false, true},
	} {
		t.Run(name, func(t *testing.T) {
			if c.out != c.in {
				machine.Heavy(t)
			}
			withLink(t, 3, c.atGuest, func(l *linkTest) {
				hot, epoch := l.behind("hot"), l.third.Status().Epoch
				if c.out {
					l.drop(l.from, l.owner)
				}
				if c.in {
					l.drop(l.owner, l.from)
				}
				l.notice(hot)
				l.wantAPIKeys()
				l.wantChanges()
				l.wantReleasedHolds()
				l.wantQueue()
				l.wantRecall()
				if got := l.reported(); !strings.Contains(got, "has a broken link to "+l.owner.name+" (relayed by ") {
					l.t.Errorf("the status is %q", got)
				}

				// The way back loses no check and no token.
				checks := l.heat(hot, 2*time.Second)
				l.network.Heal(l.from.addr.String(), l.owner.addr.String())
				l.network.Heal(l.owner.addr.String(), l.from.addr.String())
				checks += l.heat(hot, 9*time.Second)
				time.Sleep(5 * time.Second)
				l.wantLeft(hot, 100_000-checks)
				l.wantRecall()
				if got := l.reported(); got != "" || l.third.Status().Epoch != epoch {
					l.t.Errorf("after healing, the status is %q, or the members have changed", got)
				}
				if !c.atGuest {
					return
				}
				time.Sleep(31 * time.Second) // until idle connections are closed
				if links := l.from.links.Load(); links != 3 {
					l.t.Errorf("the guest has %d connections, want 3", links)
				}
			})
		})
	}
}

func TestBrokenLinkLosesItsRelay(t *testing.T) {
	machine.Heavy(t)
	for name, fail := range map[string]func(l *linkTest, relay *instance){
		"crash":      func(l *linkTest, relay *instance) { l.kill([]*instance{relay}) },
		"first hop":  func(l *linkTest, relay *instance) { l.drop(l.from, relay) },
		"second hop": func(l *linkTest, relay *instance) { l.drop(relay, l.owner) },
	} {
		t.Run(name, func(t *testing.T) {
			withLink(t, 5, name != "crash", func(l *linkTest) {
				req := l.behind("plan")
				l.drop(l.from, l.owner)
				l.drop(l.owner, l.from)
				l.notice(req)
				owners, _ := l.roles()
				for _, in := range owners {
					if in == l.from || in == l.owner {
						continue
					}
					l.third = in
					if !strings.Contains(l.from.Status().Waits, in.name) {
						break
					}
				}
				status := l.reported()
				fail(l, l.where(func(in *instance) bool { return strings.Contains(status, "by "+in.name) })[0])
				l.notice(req)
				l.notice(req)
				l.wantAPIKeys()
			})
		})
	}
}

// TestBrokenLinkWhileMembersChange moves partitions to and across the link, which is broken before its node starts.
func TestBrokenLinkWhileMembersChange(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		r := newLargeRun(t, machine.Seed(t), 3, func(c *node.Config) { c.Ring.Partitions = 31 })
		all := r.running()
		l := &linkTest{largeRun: r, t: t, owner: all[1], third: all[2]}
		_, err := l.third.Apply(t.Context(), "limits", linkPolicies)
		l.must(err)
		l.from = r.create(l.owner.build, time.Second)
		l.drop(l.from, l.owner)
		l.drop(l.owner, l.from)
		r.pending.Wait()
		time.Sleep(5 * time.Second)
		l.wantAPIKeys()

		r.stop(all[0], true)
		r.pending.Wait()
		time.Sleep(5 * time.Second)
		l.wantAPIKeys()
		if s := l.from.Status(); s.Members != 3 || s.Partitions == 0 {
			t.Errorf("the new member has %+v", s)
		}
	})
}
