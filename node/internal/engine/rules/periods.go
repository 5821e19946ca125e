package rules

import (
	"strconv"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
)

// A key has one inline bucket for each period, or a limit per second would refill a limit per hour.
// A reset has to name all of them, so periods are grouped by policy.PeriodClass.

const periodClasses = 36

// InlineBucket returns the bucket of an inline plan, given the hash of its name and key.
func (p *Plan) InlineBucket(id bucket.ID) bucket.ID {
	// Packages envoy and access use one period for each key, so their usage can stay where it is.
	if p.Name == "envoy override" || p.Name == TokenRates {
		return id
	}
	return bucketOfClass(id, policy.PeriodClass(p.Limits[0].Limit))
}

// inlineNameHash returns a non-zero hash that is equal for inline plans that share their buckets.
func (p *Plan) inlineNameHash() uint32 {
	id := p.InlineBucket(bucket.ID{Hi: uint64(NameHash(p.Name))})
	return max(uint32(id.Hi^id.Hi>>32), 1)
}

// OtherInlineBuckets returns all results of InlineBucket except id itself.
func OtherInlineBuckets(id bucket.ID) (all []bucket.ID) {
	for class := range periodClasses {
		all = append(all, bucketOfClass(id, class))
	}
	return all
}

// WindowName returns the name of a quota, or of one of several windows, in decisions and headers.
func WindowName(l *bucket.Limit) string {
	if policy.IsQuotaInCode(l) {
		return inlineLimitName + "-" + l.Calendar.String()
	}
	period := l.Per
	lengths := [...]time.Duration{24 * time.Hour, time.Hour, time.Minute, time.Second, time.Millisecond, time.Microsecond, 1}
	units := [...]string{"d", "h", "min", "s", "ms", "us", "ns"}
	i := 0
	for period%lengths[i] != 0 {
		i++
	}
	return inlineLimitName + "-" + strconv.FormatInt(int64(period/lengths[i]), 10) + units[i]
}

func bucketOfClass(id bucket.ID, class int) bucket.ID {
	mask := uint64(class+1) * 0x9e3779b97f4a7c15
	return bucket.ID{Hi: id.Hi ^ mask, Lo: id.Lo ^ mask}
}
