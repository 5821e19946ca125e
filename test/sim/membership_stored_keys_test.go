package sim

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/ring"
	"github.com/drossel-dev/drossel/test/machine"
)

// keyedHeal is shorter than the default, to save time.
const keyedHeal = 40 * time.Second

// A keyedService is a deployment whose instances require stored API keys.
type keyedService struct {
	*deployment
	release release
}

// keyedLife runs a scenario with a dns:/// seed, and with a fixed list of seeds.
func keyedLife(t *testing.T, name string, scenario func(t *testing.T, s keyedService)) {
	for kind, seeds := range map[string]release{"DNS": func(*node.Config) {}, "fixed": staticSeeds} {
		life(t, name+","+kind, func(t *testing.T, d *deployment) {
			d.dns = dnsBehavior{}
			d.dials = true
			file := withFile(t, `{version: 1, api_keys: {required: true},
  policies: {api: {key: [tenant], limits: [{rate: 100/s}]}}}`)
			scenario(t, keyedService{d, func(c *node.Config) {
				file(c)
				seeds(c)
				c.Expect = 0
				c.Heal = keyedHeal
			}})
		})
	}
}

// add starts n instances, and waits until those beside a silent address have founded a cluster.
func (s keyedService) add(n int) []*pod {
	pods := s.scaleUp(n, s.release)
	time.Sleep(3 * time.Second)
	return pods
}

// addApart is add for instances that reach only each other.
func (s keyedService) addApart(n int) (pods []*pod) {
	for range n {
		pods = append(pods, s.create(s.release, time.Second))
	}
	s.partition(pods...)
	s.pending.Wait()
	time.Sleep(3 * time.Second)
	return pods
}

func (s keyedService) store(at *pod, key string) {
	s.t.Helper()
	keys := []policy.APIKey{{Hash: policy.HashKey(key), Tenant: "acme"}}
	if err := s.get(at.name).SetAPIKeys(s.t.Context(), keys)[0].Err; err != nil {
		s.t.Fatalf("store a key at %s: %v", at.name, err)
	}
}

// wantStatus checks the HTTP status that a request with an API key would get at each instance.
func (s keyedService) wantStatus(want int, key string, pods ...*pod) {
	s.t.Helper()
	for _, p := range pods {
		req := policy.Request{Policy: "api", Attributes: map[string]string{"api_key": key}}
		d, err := s.get(p.name).Check(s.t.Context(), req)
		got := 0
		switch {
		case d.Allowed:
			got = 200
		case d.DecidedBy == policy.InvalidAPIKey:
			got = 401
		case d.Degraded:
			got = 503
		}
		if err != nil || got != want {
			s.t.Errorf("%s answers %d to the key %q, want %d: %v", p.name, got, key, want, err)
		}
	}
}

// wantWaiting checks that the instances are unready, and take no key for invalid.
func (s keyedService) wantWaiting(pods ...*pod) {
	s.t.Helper()
	synctest.Wait()
	for _, p := range pods {
		n := s.get(p.name)
		if n.Ready() == nil {
			s.t.Errorf("%s is ready, so a rollout would replace an instance that has the keys", p.name)
		}
		if _, verdict := n.FindAPIKey(s.t.Context(), policy.HashKey("unknown")); verdict != policy.KeyUnchecked {
			s.t.Errorf("%s finds that a key is %v", p.name, verdict)
		}
	}
	s.wantStatus(503, "unknown", pods...)
}

func (s keyedService) wantServing(pods ...*pod) {
	s.t.Helper()
	for _, p := range pods {
		if err := s.get(p.name).Ready(); err != nil {
			s.t.Error(err)
		}
	}
	s.wantStatus(401, "unknown", pods...)
}

// TestStoredKeysEndTheWait has more instances than copies of the one key.
func TestStoredKeysEndTheWait(t *testing.T) {
	machine.Sweep(t)
	keyedLife(t, "a dead address", func(t *testing.T, s keyedService) {
		s.addDead(errSilent)
		pods := s.add(2)
		s.wantWaiting(pods...)
		pods = append(pods, s.scaleUp(1, s.release)...)
		s.wantWaiting(pods...)
		s.store(pods[0], "loaded")
		s.wantStatus(200, "loaded", pods...)
		time.Sleep(1100 * ms)
		s.wantServing(pods...)
		s.wantServing(s.scaleUp(1, s.release)...)
	})
}

func TestWaitForStoredKeysEndsAfterHeal(t *testing.T) {
	machine.Sweep(t)
	keyedLife(t, "despite a restart", func(t *testing.T, s keyedService) {
		s.addDead(errSilent)
		pods := s.add(2)
		s.leave(pods[1].name)
		s.start(pods[1].name)
		time.Sleep(keyedHeal - time.Since(pods[0].created))
		s.wantWaiting(pods...)
		time.Sleep(3 * time.Second)
		s.wantServing(pods...)
	})
}

func TestNoWaitForStoredKeys(t *testing.T) {
	keyedLife(t, "a closed port", func(t *testing.T, s keyedService) {
		s.addDead(errClosedPort)
		s.wantServing(s.add(2)...)
	})
	keyedLife(t, "an established cluster without keys", func(t *testing.T, s keyedService) {
		s.wantServing(s.add(2)...)
		s.addDead(errSilent)
		s.wantServing(s.scaleUp(1, s.release)...)
	})
}

// TestNewcomersThatNeedStoredKeys has two that reach each other, but not the cluster with the keys.
func TestNewcomersThatNeedStoredKeys(t *testing.T) {
	machine.Sweep(t)
	keyedLife(t, "the port opens", func(t *testing.T, s keyedService) {
		s.store(s.add(2)[0], "old")
		newcomers := s.addApart(2)
		s.wantWaiting(newcomers...)
		s.wantStatus(503, "old", newcomers...)
		s.partition()
		isReady := func(p *pod) bool { return s.get(p.name).Ready() == nil }
		for began := time.Now(); !isReady(newcomers[0]) && time.Since(began) < 5*time.Second; {
			time.Sleep(10 * ms)
		}
		if _, verdict := s.get(newcomers[0].name).FindAPIKey(t.Context(), policy.HashKey("old")); verdict == policy.KeyUnknown {
			t.Error("it is ready before it has the keys of the earlier cluster")
		}
		s.converge(5 * time.Second)
		time.Sleep(time.Second)
		s.wantServing(newcomers...)
		s.wantStatus(200, "old", newcomers...)
	})
}

// TestStoredKeysDoNotEndTheWaitForRunningInstance lets gossip find an instance whose peer port is blocked.
func TestStoredKeysDoNotEndTheWaitForRunningInstance(t *testing.T) {
	machine.Sweep(t)
	keyedLife(t, "after the founding", func(t *testing.T, s keyedService) {
		s.addDead(errSilent)
		pods := s.add(2)
		other := s.roster.join(ring.Member{ID: "other", Boot: 1, Peer: "blocked", State: ring.Active})
		if _, err := other.Join(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		s.store(pods[0], "loaded")
		time.Sleep(keyedHeal)
		s.wantWaiting(pods...)
		s.wantStatus(200, "loaded", pods...)
		if err := other.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		s.wantServing(pods...)
	})
}
