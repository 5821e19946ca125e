package overview

import (
	"strings"
	"testing"
	"time"
)

func TestAdviceNamesExpiryOfBreaker(t *testing.T) {
	o := Overview{Breakers: redactBreakers([]Breaker{{Policy: "api", ExpiresAt: time.Date(2030, 1, 31, 18, 0, 0, 0, time.UTC)}})}
	if got := o.withBreakers(Answer{}).Advice; !strings.Contains(got, "closes itself at 2030-01-31 18:00:00 UTC") {
		t.Errorf("the advice is %q", got)
	}
}
