package lossguard

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/review"
)

func moved(policyName, limit string) review.Loss {
	return review.Loss{Kind: review.LimitMoved, Policy: policyName, Name: limit}
}

func changed(policyName, limit string) review.Loss {
	return review.Loss{Kind: review.LimitChanged, Policy: policyName, Name: limit}
}

func tierRenamed(policyName, tier string) review.Loss {
	return review.Loss{Kind: review.TierRenamed, Policy: policyName, Name: tier}
}

// never stands for the check from which a loss is refused, if none refuses it.
const never = policy.RefuseLostSettings + 1

// wantRefusedFrom checks that losses are refused by the given check and the stricter ones, and by no other.
func (n *testNode) wantRefusedFrom(first policy.LossCheck, losses ...review.Loss) {
	n.t.Helper()
	for check := range never {
		if got := n.refuses(check, losses...); got != (check >= first) {
			n.t.Errorf("check %d: refused is %v", check, got)
		}
	}
}

func TestUsage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := startNodes(t, 2)
		owner := nodes[1]
		owner.use(0, "other", policy.Limit{Name: "daily"})
		owner.use(owner.cl.Partitions-1, "api", policy.Limit{Name: "daily"})
		owner.use(0, "wallet", policy.Limit{Name: "balance", Credits: true})
		for _, n := range nodes {
			n.wantRefusedFrom(policy.RefuseLostUsage, moved("api", "daily"))
			n.wantRefusedFrom(policy.RefuseLostUsage, moved("other", "daily"))
			n.wantRefusedFrom(policy.RefuseLostUsage, moved("wallet", "balance"))
			n.wantRefusedFrom(never, moved("api", "volume"))
			n.wantRefusedFrom(never, changed("api", "daily"))
		}
		time.Sleep(2 * time.Minute)
		owner.wantRefusedFrom(never, moved("api", "daily")) // the bucket is full again
	})
}

func TestUsageAmongSeveralLosses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startNodes(t, 1)[0]
		var losses []review.Loss
		for i := range 8 {
			losses = append(losses, moved("api", fmt.Sprint("limit", i)))
		}
		for _, l := range losses {
			n.use(0, l.Policy, policy.Limit{Name: l.Name})
			n.wantRefusedFrom(policy.RefuseLostUsage, losses...)
			time.Sleep(2 * time.Minute)
		}
	})
}

func TestSettingsAmongSeveralLosses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startNodes(t, 1)[0]
		n.storeCustomer("gold")
		losses := []review.Loss{tierRenamed("api", "silver"), tierRenamed("api", "gold"), changed("api", "daily")}
		for i := range losses {
			losses[i].Text = fmt.Sprint("problem ", i)
		}
		err := n.Check(policy.WithLossCheck(t.Context(), policy.RefuseLostSettings), n.inForce, losses)
		for _, l := range losses {
			if !errors.Is(err, policy.ErrLoss) || !strings.Contains(err.Error(), l.Text) {
				t.Errorf("got %v, want a refusal with %q", err, l.Text)
			}
		}
	})
}

func TestRepeatedLossIsSearchedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startNodes(t, 1)[0]
		first := changed("api", "daily")
		second := first
		second.Line = 2
		n.refuses(policy.RefuseLostSettings, first, second)
		if n.lookups != 1 {
			t.Errorf("the store was searched %d times", n.lookups)
		}
	})
}

func TestSlowSearchAppliesTheEdit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startNodes(t, 1)[0]
		n.storeCustomer("gold")
		n.storeIsDown = true
		began := time.Now()
		refused := n.refuses(policy.RefuseLostSettings, tierRenamed("api", "gold"))
		if took := time.Since(began); refused || took != searchTimeout {
			t.Errorf("refused is %v after %v, want false after %v", refused, took, searchTimeout)
		}
	})
}

func TestSearchEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	pages := 0
	isHit := search(ctx, func(string) (bool, string) {
		pages++
		cancel()
		return pages > 1, "next"
	})
	if isHit || pages != 1 {
		t.Errorf("got %v after %d pages, want false after one", isHit, pages)
	}
}

// Now is the clock of the node. Reading it takes clockDelay of the fake time of synctest.
func (n *testNode) Now() bucket.Instant {
	time.Sleep(n.clockDelay)
	return bucket.Instant(time.Now().UnixNano())
}

// Each partition takes one reading of the clock, so the time that passes counts the partitions.
func TestScanOfUsageIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startNodes(t, 1)[0]
		used := policy.Limit{Name: "daily"}
		n.use(0, "api", used)
		n.clockDelay = searchTimeout / 4
		for _, c := range []struct {
			name string
			loss review.Loss
			want time.Duration
		}{
			{"no limit has moved", review.Loss{Kind: review.OtherLoss}, 0},
			{"the first partition has usage", moved("api", "daily"), n.clockDelay},
			{"no partition has usage", moved("api", "volume"), searchTimeout},
		} {
			began := time.Now()
			n.hasUsage(t.Context(), n.inForce, []review.Loss{c.loss})
			if took := time.Since(began); took != c.want {
				t.Errorf("%s: the scan took %v, want %v", c.name, took, c.want)
			}
		}
	})
}
