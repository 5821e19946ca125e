package llm

import (
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

func TestErrorsOfSpentBudgets(t *testing.T) {
	const month = 31 * 24 * time.Hour
	marks := map[api]string{
		openAI: `"type":"insufficient_quota"`, anthropic: "enforced_spend_limit_reached", gemini: "spending cap",
		bedrock: "ServiceQuotaExceededException",
	}
	for d, want := range map[policy.Decision]bool{
		{Window: month, RetryAfter: time.Hour}:                              true,
		{Window: month, RetryAfter: time.Hour, Refusal: policy.WaitTooLong}: true,
		{Window: month, Never: true}:                                        true,
		{Never: true, Refusal: policy.OutOfCredits}:                         true,
		{Window: month, RetryAfter: time.Second}:                            false,
		{Window: month, RetryAfter: time.Second, Refusal: policy.Reserved}:  false,
		{Window: month, RetryAfter: time.Hour, Degraded: true}:              false,
		{Window: time.Minute, RetryAfter: time.Minute, Refills: true}:       false,
	} {
		for a, mark := range marks {
			c := call{opt: new(Options), parsed: parsedRequest{api: a}}
			r := c.deny(d)
			isMarked := strings.Contains(string(r.body)+r.header.Get("X-Amzn-Errortype"), mark)
			if r.status != 429 || isMarked != want || (r.header.Get("X-Should-Retry") == "false") != want {
				t.Errorf("%+v: got %d %v %s, want spent = %t", d, r.status, r.header, r.body, want)
			}
		}
	}
}
