package sim

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

// The limits of an established fleet. Neither refills a token during a test.
const (
	establishedLimit = 100
	establishedFile  = `{version: 1, policies: {
  plan: {key: [k], limits: [{quota: %[1]d/month, consistency: direct}]},
  api:  {key: [k], limits: [{rate: %[1]d/day, consistency: direct}]}}}`
)

// withFile returns a release that starts with a policy file, as package limit does.
func withFile(t *testing.T, text string) release {
	set, err := policy.Parse("limits.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return func(c *node.Config) {
		c.Policies = set
		c.PolicySource = node.Source{Kind: node.SourceFile, Revision: 1}
	}
}

func withLimit(t *testing.T, limit int) release {
	return withFile(t, fmt.Sprintf(establishedFile, limit))
}

// A harmOracle checks that the answers of an established fleet differ only by what newcomers have admitted.
type harmOracle struct {
	*deployment
	established []*pod
	accounts    []*harmAccount
	harms       []string
}

// A harmAccount has what each group of instances has admitted of one key.
type harmAccount struct {
	request               policy.Request
	limit                 int64
	established, newcomer int64
}

// establish starts a fleet whose keys have used half of their limits. One key has an override.
func establish(t *testing.T, d *deployment, n int, r release) *harmOracle {
	d.dns = dnsBehavior{}
	d.dials = true
	o := &harmOracle{deployment: d}
	o.established = append(d.scaleUp(1, r), d.scaleUp(n-1, r)...)
	d.converge(10 * time.Second)
	for i := range 40 {
		g := fleetGroup{policy: []string{"plan", "api"}[i%2], key: fmt.Sprint(i)}
		o.accounts = append(o.accounts, &harmAccount{request: g.request(), limit: establishedLimit})
	}
	o.override(o.established[0], "vip")
	o.ask("at the start", establishedLimit/2)
	time.Sleep(time.Second)
	return o
}

// override doubles the quota of a new key at an instance. The established fleet must apply that from the next ask.
func (o *harmOracle) override(at *pod, key string) {
	text := fmt.Sprintf("{limits: [{quota: %d/month}]}", 2*establishedLimit)
	limits := []policy.KeyLimits{{Policy: "plan", Parts: []string{key}, Text: text}}
	if err := o.get(at.name).SetLimits(o.t.Context(), limits)[0].Err; err != nil {
		o.t.Fatal(err)
	}
	g := fleetGroup{policy: "plan", key: key}
	o.accounts = append(o.accounts, &harmAccount{request: g.request(), limit: 2 * establishedLimit})
}

func (o *harmOracle) decide(at *pod, a *harmAccount, cost int64) policy.Decision {
	req := a.request
	req.Cost = cost
	decision, err := o.get(at.name).Check(o.t.Context(), req)
	if err != nil {
		o.t.Fatalf("check at %s: %v", at.name, err)
	}
	return decision
}

// ask charges every key at an established instance, and records the answers that newcomers cannot explain.
func (o *harmOracle) ask(when string, cost int64) {
	for _, a := range o.accounts {
		got := o.decide(o.established[o.dice.IntN(len(o.established))], a, cost)
		if got.Allowed {
			a.established += cost
		}
		most := a.limit - a.established
		if !got.Allowed || got.Degraded || got.Remaining > most || got.Remaining < most-a.newcomer {
			o.harms = append(o.harms, fmt.Sprintf("%s, %+v has %d left (allowed %v, degraded %v), want %d to %d",
				when, a.request, got.Remaining, got.Allowed, got.Degraded, most-a.newcomer, most))
		}
	}
}

// visit sends every key to a newcomer once.
func (o *harmOracle) visit(newcomers []*pod) {
	for _, a := range o.accounts {
		if o.decide(newcomers[o.dice.IntN(len(newcomers))], a, 1).Allowed {
			a.newcomer++
		}
	}
}

// add starts n instances, which reach only each other if blocked is set.
func (o *harmOracle) add(n int, r release, blocked bool) (newcomers []*pod) {
	for range n {
		newcomers = append(newcomers, o.create(r, time.Second))
	}
	if blocked {
		o.partition(newcomers...)
	}
	o.pending.Wait()
	time.Sleep(3 * time.Second)
	synctest.Wait()
	o.visit(newcomers)
	o.ask("beside the newcomers", 1)
	return newcomers
}

// unblock lets the newcomers reach the fleet, which keeps deciding meanwhile.
func (o *harmOracle) unblock() {
	o.partition()
	for range 10 {
		time.Sleep(300 * ms)
		o.ask("while they meet", 1)
	}
	o.converge(10 * time.Second)
}

// remove stops the newcomers, and reports all harm.
func (o *harmOracle) remove(newcomers []*pod) {
	o.visit(newcomers)
	o.ask("before the removal", 1)
	o.terminate(newcomers...)
	o.pending.Wait()
	o.ask("after the removal", 1)
	if len(o.harms) > 0 {
		o.t.Errorf("%d wrong answers; the first: %s", len(o.harms), o.harms[0])
	}
}

// crashEstablished kills the oldest instance, once its counts are replicated.
func (o *harmOracle) crashEstablished() {
	time.Sleep(2 * time.Second)
	o.kill(o.established[0])
	o.established = o.established[1:]
	o.pending.Wait()
	o.converge(15 * time.Second)
	time.Sleep(3 * time.Second) // until takeovers have merged what other nodes remember
}

func TestNewcomerWithAnotherFile(t *testing.T) {
	for _, tt := range []struct {
		name     string
		limit    int64
		reloaded bool
	}{
		{name: "lower limits", limit: 10},
		{name: "higher limits after a reload", limit: 1000, reloaded: true},
	} {
		life(t, tt.name, func(t *testing.T, d *deployment) {
			o := establish(t, d, 2, withLimit(t, establishedLimit))
			for _, p := range o.established {
				if n := d.get(p.name); tt.reloaded {
					if err := n.SetPolicies(n.Policies(), node.Source{Kind: node.SourceFile, Revision: 5000}); err != nil {
						t.Fatal(err)
					}
				}
			}
			canary := o.add(1, withLimit(t, int(tt.limit)), false)
			for _, a := range o.accounts[:2] {
				got := o.decide(canary[0], a, 1)
				if got.Allowed {
					a.newcomer++
				}
				if want := max(0, tt.limit-a.established-a.newcomer); got.Remaining != want {
					t.Errorf("at the canary, %+v has %d left, want %d", a.request, got.Remaining, want)
				}
			}
			o.remove(canary)
		})
	}
}

func TestNewcomerBehindBlockedPort(t *testing.T) {
	machine.Sweep(t)
	for name, opens := range map[string]bool{"it stays blocked": false, "it opens": true} {
		life(t, name, func(t *testing.T, d *deployment) {
			stable := withLimit(t, establishedLimit)
			o := establish(t, d, 2, stable)
			newcomers := o.add(1, stable, true)
			if opens {
				o.unblock()
			}
			o.remove(newcomers)
		})
	}
}

func TestNewcomerThatNeedsStoredKeys(t *testing.T) {
	life(t, "blocked", func(t *testing.T, d *deployment) {
		d.dns = dnsBehavior{}
		d.dials = true
		r := withFile(t, "{version: 1, api_keys: {required: true}, policies: {api: {key: [tenant], limits: [{rate: 1/s}]}}}")
		d.scaleUp(1, r)
		p := d.create(r, time.Second)
		d.partition(p)
		d.pending.Wait()
		time.Sleep(10 * time.Second)
		if d.get(p.name).Ready() == nil {
			t.Error("it is ready, so a rollout would replace the instance that has the keys")
		}
		d.partition()
		d.converge(10 * time.Second)
		if err := d.get(p.name).Ready(); err != nil {
			t.Errorf("with the port open: %v", err)
		}
	})
}

// TestNewcomersWithOwnCluster also crashes an owner afterwards, whose heir must not use the newcomers' former counts.
func TestNewcomersWithOwnCluster(t *testing.T) {
	machine.Sweep(t)
	life(t, "larger", func(t *testing.T, d *deployment) {
		stable := withLimit(t, establishedLimit)
		o := establish(t, d, 2, stable)
		newcomers := o.add(3, stable, true)
		o.override(newcomers[0], "theirs")
		theirs := o.accounts[len(o.accounts)-1]
		o.accounts = o.accounts[:len(o.accounts)-1]
		o.unblock()
		o.crashEstablished()
		o.accounts = append(o.accounts, theirs)
		o.remove(newcomers)
	})
}

// TestNewcomerUnderMembersName restarts a member that is its own seed, and so founds a cluster at once.
func TestNewcomerUnderMembersName(t *testing.T) {
	life(t, "one of two", func(t *testing.T, d *deployment) {
		stable := withLimit(t, establishedLimit)
		o := establish(t, d, 2, stable)
		seed := o.established[0]
		o.established = o.established[1:]
		seed.release = func(c *node.Config) {
			stable(c)
			c.Expect = 1
		}
		d.partition(seed)
		d.crash(seed.name)
		d.start(seed.name)
		d.partition()
		time.Sleep(5 * time.Second)
		d.converge(10 * time.Second)
		o.remove([]*pod{seed})
	})
}

// TestNewcomersWithGuests lets two fleets meet that each have more instances than seats.
func TestNewcomersWithGuests(t *testing.T) {
	machine.Heavy(t)
	life(t, "three seats", func(t *testing.T, d *deployment) {
		stable := withLimit(t, establishedLimit)
		seated := func(c *node.Config) {
			stable(c)
			c.MaxOwners = 3
		}
		o := establish(t, d, 3, seated)
		o.established = append(o.established, d.scaleUp(2, seated)...)
		newcomers := o.add(5, seated, true)
		d.partition()
		for range 20 {
			time.Sleep(time.Second)
			o.ask("while they meet", 1)
		}
		for _, p := range newcomers {
			if got := o.decide(p, o.accounts[0], establishedLimit/2); got.Allowed || got.Degraded {
				t.Errorf("%s has not joined the earlier fleet: %+v", p.name, got)
			}
		}
		o.remove(newcomers)
	})
}

// TestNewcomersInRandomFleets varies the sizes and the files, and lets some fleets recover by roll call first.
func TestNewcomersInRandomFleets(t *testing.T) {
	machine.Heavy(t)
	for _, recovered := range []bool{false, true} {
		life(t, fmt.Sprint("recovered=", recovered), func(t *testing.T, d *deployment) {
			stable := withLimit(t, establishedLimit)
			size := 1 + d.dice.IntN(4)
			if recovered {
				size = 2
			}
			o := establish(t, d, size, stable)
			if recovered {
				o.crashEstablished()
			}
			r := withLimit(t, []int{10, establishedLimit, 1000}[d.dice.IntN(3)])
			newcomers := o.add(2+d.dice.IntN(3), r, true)
			o.unblock()
			o.remove(newcomers)
		})
	}
}
