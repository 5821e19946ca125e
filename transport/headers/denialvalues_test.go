package headers

import (
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

func TestDenialValuesAgreeWithDeny(t *testing.T) {
	all := []policy.Decision{
		{Allowed: true}, {RetryAfter: time.Minute}, {RetryAfter: 1}, {Never: true}, {DecidedBy: policy.Timeout},
		{DecidedBy: policy.MissingKey}, {DecidedBy: policy.InvalidAPIKey},
	}
	for i := range all {
		all[i].Denial[0] = byte(i)
	}
	for _, a := range all {
		for _, b := range all {
			want := Deny(a, b)
			if retry, id := DenialValues(a, b); retry != want.RetryAfter || id != want.ID {
				t.Errorf("%+v and %+v: got %q and %q, want %q and %q", a, b, retry, id, want.RetryAfter, want.ID)
			}
		}
	}
}
