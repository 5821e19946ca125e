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

func (n *testNode) wantRefused(want bool, losses ...review.Loss) {
	n.t.Helper()
	if got := n.refuses(losses...); got != want {
		n.t.Errorf("%+v: refused is %v", losses, got)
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
			n.wantRefused(true, moved("api", "daily"))
			n.wantRefused(true, moved("other", "daily"))
			n.wantRefused(true, moved("wallet", "balance"))
			n.wantRefused(false, moved("api", "volume"))
			n.wantRefused(true, changed("api", "daily"))
		}
		time.Sleep(2 * time.Minute)
		owner.wantRefused(false, moved("api", "daily")) // the bucket is full again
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
		err := n.Check(t.Context(), n.inForce, n.inForce, losses)
		if !errors.Is(err, policy.ErrLoss) || !strings.Contains(err.Error(), "problem 1\nTo give") ||
			!strings.HasSuffix(err.Error(), "discard: [gold]") {
			t.Errorf("got %v, want a refusal of the second loss", err)
		}
	})
}

func TestRepeatedLossIsSearchedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startNodes(t, 1)[0]
		first := changed("api", "daily")
		second := first
		second.Line = 2
		n.refuses(first, second)
		if n.lookups != 1 {
			t.Errorf("the store was searched %d times", n.lookups)
		}
	})
}

func TestNoAnswerIsALoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startNodes(t, 1)[0]
		n.storeIsDown = true
		n.wantRefused(true, tierRenamed("api", "gold"))
	})
}

func TestMovingPartitionIsALoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := startNodes(t, 2)
		nodes[0].wantRefused(false, changed("api", "daily"))
		for _, n := range nodes {
			n.owned.Close(n.cl.Partitions - 1)
		}
		nodes[0].wantRefused(true, changed("api", "daily"))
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
