package protect

import (
	"math"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

const (
	minRetryAfter  = 2 * time.Second
	maxRetryAfter  = 30 * time.Second
	demandHalfLife = bucket.Instant(time.Second)
)

// demand has exponentially decaying counts of admitted and refused requests.
type demand struct {
	admitted, refused float64
	lastHalved        bucket.Instant
}

func (d *demand) decay(now bucket.Instant) {
	if halvings := (now - d.lastHalved) / demandHalfLife; halvings > 0 {
		factor := math.Exp2(-float64(halvings))
		*d = demand{d.admitted * factor, d.refused * factor, d.lastHalved + halvings*demandHalfLife}
	}
}

func (d *demand) retryAfter() time.Duration {
	requestsPerAdmitted := 1 + d.refused/max(1, d.admitted)
	return time.Duration(min(float64(minRetryAfter)*requestsPerAdmitted, float64(maxRetryAfter)))
}
