package envoy

import (
	"math"
	"time"

	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// windowUnits maps window lengths to Envoy's units, longest first. Months and years appear twice:
// as the length that a calendar quota reports, and as a fixed span.
var windowUnits = []struct {
	length time.Duration
	unit   rls.RateLimitResponse_RateLimit_Unit
	whole  bool // multiples of the unit are expressed with a multiplier
}{
	{366 * day, rls.RateLimitResponse_RateLimit_YEAR, false},
	{365 * day, rls.RateLimitResponse_RateLimit_YEAR, false},
	{31 * day, rls.RateLimitResponse_RateLimit_MONTH, false},
	{30 * day, rls.RateLimitResponse_RateLimit_MONTH, false},
	{7 * day, rls.RateLimitResponse_RateLimit_WEEK, false},
	{day, rls.RateLimitResponse_RateLimit_DAY, true},
	{time.Hour, rls.RateLimitResponse_RateLimit_HOUR, true},
	{time.Minute, rls.RateLimitResponse_RateLimit_MINUTE, true},
	{time.Second, rls.RateLimitResponse_RateLimit_SECOND, true},
}

// unitOf expresses window as a unit and a multiplier. The multiplier is nil if it would be 1. The
// unit is UNKNOWN if window is not a whole number of seconds.
func unitOf(window time.Duration) (unit rls.RateLimitResponse_RateLimit_Unit, multiplier *wrapperspb.UInt32Value) {
	for _, w := range windowUnits {
		n := window / w.length
		switch {
		case n == 0 || window%w.length != 0 || n > math.MaxUint32:
		case n == 1:
			return w.unit, nil
		case w.whole:
			return w.unit, wrapperspb.UInt32(uint32(n))
		}
	}
	return rls.RateLimitResponse_RateLimit_UNKNOWN, nil
}
