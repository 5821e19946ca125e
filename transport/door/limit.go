package door

import (
	"errors"
	"fmt"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// SetLimit gives req the limit in code that a caller has sent. burst may be nil. The error names the field.
func SetLimit(req *policy.Request, rate, quota string, burst *int64) error {
	limit, longer, err := policy.ParseLimitInCode(rate, quota)
	if err != nil {
		if _, quotaErr := policy.ParseQuota(quota); quota != "" && quotaErr != nil {
			return fmt.Errorf("limit.quota: %w", quotaErr)
		}
		return fmt.Errorf("limit.rate: %w", err)
	}
	if burst != nil && rate == "" {
		return errors.New("limit.burst: a quota has no burst: remove it, or add a rate")
	}
	if burst != nil {
		limit.Burst = *burst
	}
	if err := limit.Validate(); err != nil {
		return fmt.Errorf("limit.burst: %w", err)
	}
	req.Limit = &limit
	req.Longer = longer
	return nil
}
