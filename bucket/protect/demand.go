package protect

import (
	"math"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

const (
	shortestRetry  = 2 * time.Second
	longestRetry   = 30 * time.Second
	demandHalfLife = bucket.Instant(time.Second)
)

// demand counts recent requests.
type demand struct {
	admitted, refused float64
	halved            bucket.Instant
}

func (d *demand) fade(now bucket.Instant) {
	if times := (now - d.halved) / demandHalfLife; times > 0 {
		left := math.Exp2(-float64(times))
		*d = demand{d.admitted * left, d.refused * left, d.halved + times*demandHalfLife}
	}
}

func (d *demand) retryAfter() time.Duration {
	askedPerAdmitted := 1 + d.refused/max(1, d.admitted)
	return time.Duration(min(float64(shortestRetry)*askedPerAdmitted, float64(longestRetry)))
}
