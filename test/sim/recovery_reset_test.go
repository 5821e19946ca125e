package sim

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

const resetYAML = `version: 1
policies:
  open: {key: [k], consistency: direct, limits: [{name: a, quota: 1000/month}, {name: b, quota: 2000/year}]}
  closed: {key: [k], consistency: direct, on_owner_loss: empty, limits: [{quota: 1000/month}]}
`

// newResettable is newQuotas with two limits in the policy open.
func newResettable(t *testing.T, names []string) *lives {
	set, err := policy.Parse("limits.yaml", []byte(resetYAML))
	if err != nil {
		t.Fatal(err)
	}
	return newQuotasAt(t, 5, names, func(c *node.Config) { c.Policies, c.Heal = set, quotaHeal })
}

// onAllKeys calls do for all keys at once.
func (l *lives) onAllKeys(do func(key string) error) {
	var all sync.WaitGroup
	for i := range quotaKeys {
		all.Go(func() {
			if err := do(fmt.Sprint("k", i)); err != nil {
				l.t.Error(err)
			}
		})
	}
	all.Wait()
}

func (l *lives) resetAll(at, policyName, limit string) {
	l.onAllKeys(func(key string) error {
		_, err := l.get(at).Reset(l.t.Context(), policy.ResetRequest{Policy: policyName, Key: key, Name: limit})
		return err
	})
}

// wantBoth checks the usage of the two limits of the policy open.
func (l *lives) wantBoth(at string, a, b int) {
	l.onAllKeys(func(key string) error {
		u, err := l.get(at).Usage(l.t.Context(), policy.Request{Policy: "open", Key: key})
		if err == nil && fmt.Sprint(u.Limits[0].Used, " ", u.Limits[1].Used) != fmt.Sprint(a, b) {
			err = fmt.Errorf("%s has used %+v, want %d and %d", key, u.Limits, a, b)
		}
		return err
	})
}

// The usage returns neither from replicas nor from disks, and a refund of it is still skipped.
func TestResetSurvivesCrashes(t *testing.T) {
	machine.Sweep(t)
	for name, crash := range map[string]func(*lives){
		"one node":  func(l *lives) { l.crashNow("n3"); time.Sleep(10 * time.Second) },
		"all nodes": func(l *lives) { l.kill(); l.begin("n3", "n2", "n1") },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, checked := newResettable(t, fiveNodes[:3]), time.Now().Add(-time.Second)
				l.resetAll("n2", "open", "a")
				l.useAll("n1", "open", 70)
				time.Sleep(time.Second)
				crash(l)
				l.wantBoth("n1", 70, 170)
				l.onAllKeys(func(key string) error {
					req := policy.Request{Policy: "open", Key: key, Cost: 50, Refund: true, Ago: time.Since(checked)}
					_, err := l.get("n1").Check(t.Context(), req)
					return err
				})
				l.wantBoth("n1", 70, 120)
			})
		})
	}
}

// Keys are reset while their former owners and replicas are away. The merge restores only the other limit.
func TestMergeKeepsResetOfOneLimit(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		l := newResettable(t, fiveNodes)
		heal := l.cut("n4", "n5")
		time.Sleep(4 * time.Second)
		l.resetAll("n2", "open", "a")
		l.useAll("n1", "open", 20)
		heal()
		time.Sleep(5 * time.Second)
		l.wantBoth("n2", 20, 120)
	})
}

// After a takeover, on_owner_loss: empty denies even keys that the new owner has never seen.
func TestResetUnblocksAfterOwnerLoss(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		l := newResettable(t, fiveNodes)
		l.crashNow("n4", "n5")
		time.Sleep(10 * time.Second)
		l.resetAll("n2", "closed", "")
		l.wantUsed("n1", "closed", 0)
	})
}

// A fallback has admitted requests for a crashed owner, and has not charged them yet.
func TestResetForgivesFallbackDebts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newResettable(t, fiveNodes[:3])
		l.crashNow("n3")
		degraded := 0
		for _, d := range l.askAll("n1", "open", 5) {
			if d.Degraded && d.Allowed {
				degraded++
			}
		}
		if degraded == 0 {
			t.Fatal("no fallback has admitted a request")
		}
		l.resetAll("n2", "open", "a") // waits for the takeover
		time.Sleep(5 * time.Second)
		l.wantBoth("n1", 0, 105)
	})
}
