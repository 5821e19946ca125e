package limit

import (
	"cmp"
	"errors"
	"net/http"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
)

// A codeRate is a parsed rate in code.
type codeRate struct {
	shortest bucket.Limit
	longer   []bucket.Limit
}

// parseRate parses a rate and a quota, one of which may be "". burst, unless it is 0, is that of the shortest window.
func parseRate(rate, quota string, burst int64) (*codeRate, error) {
	shortest, longer, err := policy.ParseLimitInCode(rate, quota)
	if err != nil {
		return nil, err
	}
	if rate == "" && burst != 0 {
		return nil, errors.New("a quota has no burst: remove it, or add a rate")
	}
	shortest.Burst = cmp.Or(burst, shortest.Burst)
	return &codeRate{shortest, longer}, shortest.Validate()
}

// A rateFunc returns the rate of a request.
type rateFunc func(*http.Request) (*codeRate, error)

// forRequest is the rateFunc of a constant rate.
func (r *codeRate) forRequest(*http.Request) (*codeRate, error) { return r, nil }
