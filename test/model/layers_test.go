package model

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

// changeLayers is a random history of one limit in code: edits of the code, overrides, switches, and a policy that
// takes over. Gap is the time between requests, which decides whether nodes use leases, allowances or neither.
type changeLayers struct {
	Seed  uint64
	Scale int64 // the usual amount
	Gap   time.Duration
	// HasQuota adds a quota to the rate.
	HasQuota bool
	// Local counts the requests that were admitted without a message.
	Local *int
}

const layerName = "exports"

type layerRun struct {
	changeLayers
	*runner
	random *rand.Rand
	layers Layers
	code   Amounts
}

func (s changeLayers) run(r *runner) {
	l := &layerRun{changeLayers: s, runner: r, random: rand.New(rand.NewPCG(s.Seed, 0))}
	l.code = l.amounts()
	r.product.clock.during(func() {
		l.spend("ann", 1) // so that the name is known
		const steps = 16
		takeover := l.random.IntN(2 * steps)
		for i := 0; i < steps && r.active(); i++ {
			key := []string{"ann", "ann", "bob"}[l.random.IntN(3)]
			l.change(key, i == takeover)
			l.block(fmt.Sprint("blocked", i))
			l.spend(key, 1+l.random.Int64N(s.Scale/2))
			time.Sleep(3 * time.Second) // leases and allowances end
			synctest.Wait()
			l.compareUsage(key)
		}
	})
	r.fail(r.product.apply(r.history.current))
	turnOn{}.run(r)
	r.model.now = r.product.clock.time()
}

func (l *layerRun) node() *node.Node { return l.product.via(l.random.IntN(3)).limiter.(*node.Node) }

func (l *layerRun) amount() int64 { return l.Scale + l.random.Int64N(3*l.Scale) }

func (l *layerRun) amounts() Amounts {
	if !l.HasQuota {
		return Amounts{l.amount(), 1 << 40}
	}
	return Amounts{l.amount(), l.amount()}
}

func (l *layerRun) change(key string, takesOver bool) {
	set := func(text string) {
		l.fail(l.node().SetLimits(l.ctx, []policy.KeyLimits{{Policy: layerName, Key: key, Text: text}})[0].Err)
	}
	switch n, choice := l.amount(), l.random.IntN(10); {
	case takesOver, choice == 0 && l.layers.Policy != nil:
		l.layers.Policy = new(l.amounts())
		limits := fmt.Sprintf("{name: a, rate: %d/week}", l.layers.Policy.Rate)
		if l.HasQuota {
			limits += fmt.Sprintf(", {name: b, quota: %d/year}", l.layers.Policy.Quota)
		}
		text := fmt.Sprintf("{version: 1, policies: {%s: {key: [user], limits: [%s]}}}", layerName, limits)
		policies, err := policy.Parse("policies", []byte(text))
		l.fail(err)
		l.product.revision++
		for _, p := range l.product.running {
			l.fail(p.SetPolicies(policies, policy.Source{Revision: l.product.revision}))
		}
	case choice <= 1:
		l.code = l.amounts()
	case choice <= 3, choice == 4 && !l.HasQuota:
		set(fmt.Sprintf(`{"rate": "%d/week"}`, n))
		l.layers.Set(key, LayerOverride{Rate: &n})
	case choice == 4:
		set(fmt.Sprintf(`{"quota": "%d/year"}`, n))
		l.layers.Set(key, LayerOverride{Quota: &n})
	case choice == 5:
		set(`{"unlimited": true}`)
		l.layers.Set(key, LayerOverride{Unlimited: true})
	case choice == 6:
		set("")
		l.layers.Remove(key)
	case l.layers.Off:
		_, err := l.node().TurnLimitsOn(l.ctx, layerName, "")
		l.fail(err)
		l.layers.Off = false
	case choice == 7:
		_, err := l.node().TurnLimitsOff(l.ctx, layerName, startTime.AddDate(1, 0, 0), "")
		l.fail(err)
		l.layers.Off = true
	}
}

// block gives a new key a rate of 0, which must deny its first request at any node.
func (l *layerRun) block(key string) {
	l.fail(l.node().SetLimits(l.ctx, []policy.KeyLimits{{Policy: layerName, Key: key, Text: `{"rate": "0/s"}`}})[0].Err)
	l.layers.Set(key, LayerOverride{Rate: new(int64)})
	l.spend(key, 3)
}

func (l *layerRun) check(key string, isLook bool) policy.Decision {
	quota := ""
	if l.HasQuota {
		quota = fmt.Sprintf("%d/year", l.code.Quota)
	}
	first, others, err := policy.ParseLimitInCode(fmt.Sprintf("%d/week", l.code.Rate), quota)
	l.fail(err)
	d, err := l.node().Check(l.ctx, policy.Request{Policy: layerName, Key: key, Limit: &first, Longer: others, CheckOnly: isLook})
	l.fail(err)
	return d
}

// spend sends requests. Only those of a key that may be leased can be denied early, and never the first.
func (l *layerRun) spend(key string, requests int64) {
	for i := int64(0); i < requests && l.active(); i++ {
		d, want := l.check(key, false), l.layers.Admits(key, l.code)
		if isExact := i == 0 || l.Gap >= time.Second; d.Allowed != want && (d.Allowed || isExact) {
			l.fail(fmt.Errorf("request %d of %s: got %s, with %+v and the code's %+v", i, key, describe(d), l.layers, l.code))
		}
		if d.Allowed {
			l.layers.Charge(key, l.code)
		}
		if d.DecidedBy == policy.Lease {
			*l.Local++
		}
		time.Sleep(l.Gap)
	}
}

func (l *layerRun) compareUsage(key string) {
	limits, limited := l.layers.Limits(key, l.code)
	used := l.layers.Used(key)
	var want, got []string
	if limited {
		want = append(want, fmt.Sprint(min(used.Rate, limits.Rate), "/", limits.Rate))
	}
	if limited && l.HasQuota {
		want = append(want, fmt.Sprint(min(used.Quota, limits.Quota), "/", limits.Quota))
	}
	d := l.check(key, true)
	if d.Limits == nil {
		l.fail(fmt.Errorf("the look of %s lists nothing: %s", key, describe(d)))
		return
	}
	for _, usage := range *d.Limits {
		n, _ := usage.Used.Int64()
		limit, _ := usage.Limit.Int64()
		got = append(got, fmt.Sprint(min(n, limit), "/", limit))
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		l.fail(fmt.Errorf("%s has used %v, want %v, with %+v and the code's %+v", key, got, want, l.layers, l.code))
	}
}

func TestRandomLayers(t *testing.T) {
	for name, s := range map[string]changeLayers{
		"direct":     {Scale: 6, Gap: time.Second},
		"allowances": {Scale: 500, Gap: 9 * time.Millisecond},
		"leases":     {Scale: 1000, Gap: time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			s.Local = new(int)
			for seed := range max(machine.Trim(2, 4), *explore) {
				s.Seed = uint64(seed)
				s.HasQuota = seed%2 == 1
				seq := on(onCluster, userPolicy(requestQuota("a", 5)), s)
				seq.Leased = true
				if o := (&harness{t: t}).attempt(seq, nil); o.err != nil {
					t.Errorf("seed %d: %v", seed, o.err)
				}
			}
			if *s.Local == 0 && name != "direct" {
				t.Error("no request was admitted without a message")
			}
		})
	}
}

// blockInCrowd blocks new keys of a limit in code while nodes admit others at first sight.
type blockInCrowd struct{}

func (blockInCrowd) run(r *runner) {
	rate, err := policy.ParseRate("1000/min")
	r.fail(err)
	check := func(via int, key string) policy.Decision {
		d, err := r.product.via(via).Check(r.ctx, policy.Request{Policy: layerName, Key: key, Limit: &rate})
		r.fail(err)
		return d
	}
	r.product.clock.during(func() {
		atFirstSight := 0
		for i := range 900 {
			if check(i, fmt.Sprint("visitor", i)).DecidedBy == policy.Lease {
				atFirstSight++
			}
			time.Sleep(25 * time.Millisecond)
			if atFirstSight == 0 || i%20 != 0 {
				continue
			}
			blocked := policy.KeyLimits{Policy: layerName, Key: fmt.Sprint("blocked", i), Text: `{"rate": "0/s"}`}
			r.fail(r.product.via(i).limiter.(*node.Node).SetLimits(r.ctx, []policy.KeyLimits{blocked})[0].Err)
			for via := range 3 {
				if d := check(via, blocked.Key); d.Allowed {
					r.fail(fmt.Errorf("%s at node %d: got %s", blocked.Key, via, describe(d)))
				}
			}
		}
		if atFirstSight < 100 {
			r.fail(fmt.Errorf("only %d new keys were admitted without a message", atFirstSight))
		}
	})
	r.model.now = r.product.clock.time()
}

func TestOverrideInCodeAppliesToStandingAllowances(t *testing.T) {
	replay(t, on(onCluster, userPolicy(requestQuota("a", 5)), blockInCrowd{}))
}
