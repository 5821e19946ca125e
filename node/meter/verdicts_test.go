package meter

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// distantArbiter grants even numbers. It takes a second for two out of three claims.
type distantArbiter struct{ Arbiter }

func (distantArbiter) Claim(_ context.Context, number, _ uint64, _ time.Duration) (bool, error) {
	if number%3 != 0 {
		time.Sleep(time.Second)
	}
	return number%2 == 0, nil
}

func TestWaitingClaimsDelayNoOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var claims []*pendingClaim
		for n := range uint64(maxConcurrentClaims) {
			claims = append(claims, &pendingClaim{Once: Once{Number: n}})
		}
		begun := time.Now()
		for i, r := range arbitrateAll(t.Context(), distantArbiter{}, claims) {
			if want := []verdict{granted, countsElsewhere}[i%2]; r.verdict != want || r.claim.Number != uint64(i) {
				t.Errorf("claim %d: %+v, want verdict %d", i, r, want)
			}
		}
		if took := time.Since(begun); took != time.Second {
			t.Errorf("the claims took %v, want one round trip", took)
		}
	})
}
