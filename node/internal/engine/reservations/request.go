package reservations

import (
	"fmt"
	"maps"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
)

const (
	defaultLife = 30 * time.Second
	// MaxLife bounds the life of a reservation that nobody settles.
	MaxLife = time.Hour
	// SettleWithin is how long after its life a reservation may still be settled.
	SettleWithin = 15 * time.Minute
	// MaxRequestID bounds the IDs of requests.
	MaxRequestID = 256
)

// Validate returns an error if r is not a valid request for a reservation. It rounds r.Life up to
// whole seconds or sets its default, and adds the known costs to a copy of r.Costs.
func Validate(r *policy.ReserveRequest) error {
	switch {
	case r.CheckOnly || r.Refund || r.Ago != 0:
		return fmt.Errorf("%w: a reservation cannot be a peek or a refund: omit CheckOnly, Refund and Ago",
			policy.ErrInvalid)
	case r.Limit != nil:
		return fmt.Errorf("%w: a reservation cannot have an inline limit: omit Limit", policy.ErrInvalid)
	case r.Life < 0 || r.Life > MaxLife:
		return fmt.Errorf("%w: life is %v, want at most %v", policy.ErrInvalid, r.Life, MaxLife)
	}
	if r.Life = (r.Life + time.Second - 1).Truncate(time.Second); r.Life == 0 {
		r.Life = defaultLife
	}
	if len(r.Known) > 0 {
		costs := make(map[string]int64, len(r.Costs)+len(r.Known))
		maps.Copy(costs, r.Costs)
		for unit, known := range r.Known {
			upper, stated := costs[unit]
			switch {
			case known < 0 || known > bucket.MaxTokens:
				return fmt.Errorf("%w: known: %q is %d, want 0 to %d",
					policy.ErrInvalid, unit, known, int64(bucket.MaxTokens))
			case stated && upper < known:
				return fmt.Errorf("%w: known: %q is %d, but costs says at most %d: leave it out of costs",
					policy.ErrInvalid, unit, known, upper)
			case !stated:
				costs[unit] = known
			}
		}
		r.Costs = costs
	}
	return checkRequestID(r.ID)
}

// ValidateIdempotent returns an error if a check with a request ID cannot be made idempotent.
func ValidateIdempotent(req *policy.Request) error {
	if err := checkRequestID(req.ID); err != nil {
		return err
	}
	if req.Limit != nil {
		return fmt.Errorf("%w: a request with an ID cannot have an inline limit: omit Limit or ID", policy.ErrInvalid)
	}
	return nil
}

func checkRequestID(id string) error {
	if len(id) > MaxRequestID {
		return fmt.Errorf("%w: the ID of a request has %d bytes, want at most %d", policy.ErrInvalid, len(id), MaxRequestID)
	}
	return nil
}

// ErrSettled is the error of a request whose ID belongs to a reservation that is settled already.
var ErrSettled = fmt.Errorf("%w: the request with this ID was already settled: give every request its own ID",
	policy.ErrInvalid)
